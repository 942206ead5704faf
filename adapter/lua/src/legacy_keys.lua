-- Takes the place of keys.lua before cluster version 8.
local address_key = {table = true, ['function'] = true, thread = true}

-- The keys in their order, and their count. Objects as keys are an error.
local function ordered_keys(table)
  local keys, count = {}, 0
  for key in next, table do
    if address_key[type(key)] then error(unordered_text, 3) end
    count = count + 1
    keys[count] = key
  end
  return keys, count
end

local checked
function lib.next(...)
  local table, key = ...
  need_table(table, 'next', select('#', ...))
  table = real[table] or table
  if key == nil or table ~= checked then
    ordered_keys(table)
    checked = table
  end
  local following, value = next(table, key)
  if address_key[type(following)] then error(unordered_text, 2) end
  return following, value
end
