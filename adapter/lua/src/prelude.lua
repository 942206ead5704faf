-- The part of the sandbox that calls back into scripts. An error's value survives only in Lua, so whatever catches
-- errors is here; what it catches goes through `caught`, which turns errors of library functions into the values
-- that were raised, and which raises again once the run is over.
local native, stock, readonly, unordered_text = ...
local caught, describe, charge, find_function = native.caught, native.describe, native.charge, native.lua_function
local find_next, load_text = native.find_next, native.load
local type, error, next, select, rawget = stock.type, stock.error, stock.next, stock.select, stock.rawget
local pcall, xpcall, tostring, getmetatable = stock.pcall, stock.xpcall, stock.tostring, stock.getmetatable
local tonumber, unpack = stock.tonumber, stock.unpack
local create, resume, sub, concat = stock.coroutine.create, stock.coroutine.resume, stock.string.sub, native.concat
local real = {}
local lib = {}

-- An empty table before `of`, which scripts can read and not change.
local function write() error(readonly, 2) end
function lib.protect(of, missing)
  local proxy = {}
  real[proxy] = of
  native.set_proxy(proxy, {__index = of, __newindex = write})
  return proxy
end

function lib.nonexistent(_, name)
  error("Script attempted to access nonexistent global variable '" .. tostring(name) .. "'", 2)
end

local function after_pcall(ok, ...)
  if ok then return true, ... end
  local raised = caught((...))
  if type(raised) == 'table' then
    local text = raised.err
    if type(text) == 'string' or type(text) == 'number' then raised = text end
  end
  return false, raised
end

function lib.pcall(...)
  if select('#', ...) == 0 then error("bad argument #1 to 'pcall' (value expected)", 2) end
  return after_pcall(pcall(...))
end

local enter, leave = native.enter, native.leave
local function after_resume(ok, ...)
  leave()
  if ok then return true, ... end
  return false, caught((...))
end

local function after(ok, ...)
  if ok then return true, ... end
  return false, caught((...))
end

function lib.xpcall(...)
  if select('#', ...) < 2 then error("bad argument #2 to 'xpcall' (value expected)", 2) end
  local f, handler = ...
  if type(handler) ~= 'function' then return after(xpcall(f, handler)) end
  return after(xpcall(f, function(raised) return handler(caught(raised)) end))
end

local function start(f, name)
  if not find_function(f) then
    error("bad argument #1 to '" .. name .. "' (Lua function expected)", 3)
  end
  charge(2000)
  return create(f)
end

function lib.create(f) local thread = start(f, 'create') return thread end

function lib.resume(thread, ...)
  if type(thread) ~= 'thread' then error("bad argument #1 to 'resume' (coroutine expected)", 2) end
  enter()
  return after_resume(resume(thread, ...))
end

local function after_wrap(ok, ...)
  leave()
  if ok then return ... end
  local raised = caught((...))
  if type(raised) == 'string' then error(raised, 3) end
  error(raised, 0)
end

function lib.wrap(f)
  local thread = start(f, 'wrap')
  return function(...)
    enter()
    return after_wrap(resume(thread, ...))
  end
end

function lib.tostring(...)
  if select('#', ...) == 0 then error("bad argument #1 to 'tostring' (value expected)", 2) end
  local value = ...
  local kind = type(value)
  if kind == 'string' then return value end
  if kind == 'number' or kind == 'boolean' or kind == 'nil' then return tostring(value) end
  local method, text = describe(value)
  if method ~= nil then return (method(value)) end
  return text
end

function lib.getmetatable(...)
  if select('#', ...) == 0 then error("bad argument #1 to 'getmetatable' (value expected)", 2) end
  local value = ...
  if real[value] then return nil end
  return getmetatable(value)
end

local function need_table(table, name, count)
  if type(table) ~= 'table' then
    local got = count == 0 and 'no value' or type(table)
    error("bad argument #1 to '" .. name .. "' (table expected, got " .. got .. ')', 3)
  end
end

--[[keys.lua]]

-- Goes by the keys that the table had, whatever the loop adds to it. A script can take the function out of the loop
-- and use it as `next`.
local function walk(table, keys, count)
  local from, at, any_next = real[table] or table, 0, lib.next
  local raw = getmetatable(from) ~= nil
  return function(given, key)
    if given ~= table or key ~= keys[at] then return any_next(given, key) end
    while at < count do
      at = at + 1
      key = keys[at]
      local value
      if raw then value = rawget(from, key) else value = from[key] end
      if value ~= nil then return key, value end
    end
    return nil
  end
end

function lib.pairs(...)
  local table = ...
  need_table(table, 'pairs', select('#', ...))
  return walk(table, ordered_keys(real[table] or table)), table, nil
end

local function foreach(table, f)
  for key, value in walk(table, ordered_keys(table)), table do
    local result = f(key, value)
    if result ~= nil then return result end
  end
end

-- Lists of values that were unpacked make the instructions that copy them dearer.
function lib.unpack(...)
  local list, first, last = ...
  need_table(list, 'unpack', select('#', ...))
  local count = (tonumber(last) or #list) - (tonumber(first) or 1) + 1
  if count > 100 then
    if count + select('#', ...) > 8000 then error('too many results to unpack', 2) end
    native.widen(count)
  end
  return unpack(...)
end

-- Reading a long text takes long.
function lib.tonumber(...)
  local value, base = ...
  if base ~= nil and base ~= 10 then
    local number = tonumber(base)
    if not number then error("bad argument #2 to 'tonumber' (number expected, got " .. type(base) .. ')', 2) end
    if type(value) ~= 'string' and type(value) ~= 'number' then
      error("bad argument #1 to 'tonumber' (string expected, got " .. type(value) .. ')', 2)
    end
    if number < 2 or number >= 37 then error("bad argument #2 to 'tonumber' (base out of range)", 2) end
  elseif select('#', ...) == 0 then
    error("bad argument #1 to 'tonumber' (value expected)", 2)
  end
  if type(value) == 'string' and #value > 100 then charge(#value) end
  return (tonumber(...))
end

local function foreachi(table, f)
  for at = 1, #table do
    local result = f(at, rawget(table, at))
    if result ~= nil then return result end
  end
end

-- Quicksort with the median of three, comparing what Lua's own does in the same order: what is left of equal
-- elements, and what a wrong order function leads to, are the same.
local function sort_range(a, less, low, high)
  while low < high do
    if less(a[high], a[low]) then a[low], a[high] = a[high], a[low] end
    if high - low == 1 then return end
    local middle = (low + high - (low + high) % 2) / 2
    if less(a[middle], a[low]) then
      a[middle], a[low] = a[low], a[middle]
    elseif less(a[high], a[middle]) then
      a[middle], a[high] = a[high], a[middle]
    end
    if high - low == 2 then return end
    local pivot = a[middle]
    a[middle], a[high - 1] = a[high - 1], pivot
    local i, j = low, high - 1
    while true do
      i = i + 1
      while less(a[i], pivot) do
        if i > high then native.fail_sort() end
        i = i + 1
      end
      j = j - 1
      while less(pivot, a[j]) do
        if j < low then native.fail_sort() end
        j = j - 1
      end
      if j < i then break end
      a[i], a[j] = a[j], a[i]
    end
    a[high - 1], a[i] = a[i], a[high - 1]
    -- The smaller part by recursion, the larger one in this loop.
    if i - low < high - i then
      sort_range(a, less, low, i - 1)
      low = i + 1
    else
      sort_range(a, less, i + 1, high)
      high = i - 1
    end
  end
end

local function sort(table, less)
  sort_range(table, less or function(a, b) return a < b end, 1, #table)
end

-- One replacement: the kept text before the match, the replacement, where to go on.
local function replaced(s, by, pos, first, last, ...)
  local value
  if type(by) == 'table' then value = by[(...)] else value = by(...) end
  if not value then
    value = sub(s, first, last)
  elseif type(value) ~= 'string' and type(value) ~= 'number' then
    return nil, type(value)
  end
  return value
end

local function gsub(s, pattern, by, most)
  local parts, count, pos, size = {}, 0, 1, #s
  local anchored = sub(pattern, 1, 1) == '^'
  local function step(first, last, ...)
    if not first then return false end
    count = count + 1
    local value, bad = replaced(s, by, pos, first, last, ...)
    if bad then native.fail_gsub(bad) end
    parts[#parts + 1] = sub(s, pos, first - 1)
    parts[#parts + 1] = value
    if last >= first then
      pos = last + 1
    else
      parts[#parts + 1] = sub(s, first, first)
      pos = first + 1
    end
    return pos <= size + 1 and not anchored
  end
  while count < most and step(find_next(s, pattern, pos)) do end
  parts[#parts + 1] = sub(s, pos)
  return concat(parts), count
end

-- Called by library functions, which raise the value again where they stand.
local function guard(f) return function(...) return pcall(f, ...) end end
lib.guarded = {sort = guard(sort), foreach = guard(foreach), foreachi = guard(foreachi), gsub = guard(gsub)}

function lib.load(f, name)
  if type(f) ~= 'function' then
    local got = f == nil and 'no value' or type(f)
    error("bad argument #1 to 'load' (function expected, got " .. got .. ')', 2)
  end
  local parts = {}
  while true do
    local ok, part = after_pcall(pcall(f))
    if not ok then return nil, part end
    if part == nil or part == '' then break end
    if type(part) ~= 'string' then return nil, 'reader function must return a string' end
    parts[#parts + 1] = part
  end
  return load_text(concat(parts), name or '=(load)')
end

function lib.entry(f, keys, args) return function() return f(keys, args) end end

return lib
