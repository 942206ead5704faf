-- The part of prelude.lua that enumerates the keys of a table.

-- The keys in their order, and their count.
local function ordered_keys(table)
  local keys, count = {}, 0
  for key in next, table do
    count = count + 1
    keys[count] = key
  end
  return keys, count
end

function lib.next(...)
  local table, key = ...
  need_table(table, 'next', select('#', ...))
  return next(real[table] or table, key)
end
