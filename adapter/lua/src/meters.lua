-- The Lua side of meters.rs and of string.gmatch.
local select, charge, next_match = ...

local function vararg(...)
  local count = select('#', ...)
  if count > 16 then charge(count) end
end

-- The iterator of string.gmatch. Rust can hold only a few thousand Lua values, so its state is kept here.
local function matches(subject, pattern)
  local at = 0
  local function advance(next_at, ...)
    at = next_at
    return ...
  end
  return function() return advance(next_match(subject, pattern, at)) end
end

return vararg, matches
