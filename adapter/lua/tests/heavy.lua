-- Scripts that Redis finishes in under a second, one a line. ARGV[1] is a JSON array of 1.1 MB.
local t = cjson.decode(ARGV[1]) local n = 0 for i = 1, #t do n = n + t[i].price end return n
local t, n = cjson.decode(ARGV[1]), 0 for _, v in ipairs(t) do redis.call('SET', 'item:' .. v.id, v.name) if v.price > n then n = v.price end end return n
for i = 1, 100000 do redis.call('SET', 'key:' .. i, i) end return 1
local s = '' for i = 1, 10000 do s = s .. i .. ',' end return #s
local t = {} for i = 1, 300000 do t[#t + 1] = 'id' .. i end return #table.concat(t, ',')
local t = {} for i = 1, 300000 do t[i] = i * 7919 % 1000003 end table.sort(t) return t[1000]
local t = cjson.decode(ARGV[1]) table.sort(t, function(a, b) return a.name < b.name end) return t[77].id
local t = {} for i = 1, 100000 do t[i] = {id = i, name = 'n' .. i} end return #cjson.decode(cjson.encode(t))
local t = {} for i = 1, 100000 do t[i] = {id = i, name = 'n' .. i} end return #cmsgpack.unpack(cmsgpack.pack(t))
local t = {} for i = 1, 200000 do t[i] = i end local n = 0 for i = 1, #t, 5000 do n = n + select('#', unpack(t, i, i + 4999)) end for r = 1, 10 do for i = 1, #t do n = n + t[i] end end return n
local n = 0 for i = 1, 3e7 do n = (n + i * 3) % 1000003 end return n
local n = 0 for r = 1, 5 do for w in ARGV[1]:gmatch('%w+') do n = n + #w end end return n
local n = 0 for i = 1, 100000 do for w in ('a:b:' .. i):gmatch('[^:]+') do n = n + #w end end return n
local s, at, n = ARGV[1], 1, 0 while true do local p = s:find(',', at, true) if not p then return n end n, at = n + 1, p + 1 end
local s, h = ARGV[1], 0 for i = 1, #s do h = bit.bxor(h * 31 % 65521, s:byte(i)) end return h
local t = {} for i = 1, 10000 do table.insert(t, i) end local n = 0 while #t > 0 do n = n + table.remove(t, 1) end return n
local n = 0 for i = 1, 150 do n = n + #(ARGV[1]:sub(i)) end return n
return #ARGV[1]:gsub('%d+', function(d) return d + 1 end)
local t = {} for i = 1, 100000 do t['k' .. i] = i end local n = 0 for r = 1, 15 do for k, v in pairs(t) do n = n + v end end return n
local n = 0 for i = 1, 1000000 do n = n + tonumber(string.format('%d', i)) end return n
local function fib(n) if n < 2 then return n end return fib(n - 1) + fib(n - 2) end return fib(32)
