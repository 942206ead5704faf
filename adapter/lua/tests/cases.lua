-- Conversions
return 1
return 3.99
return -3.99
return "x"
return true
return false
return nil
return
return {1,2,{3,{4,nil,5}},3.99,"x",true,false,7}
return {}
return {1,nil,3}
return {a=1}
return {math.huge, -math.huge, 0/0, 1e30}
return {ok="fine"}
return {ok="a\nb"}
return {err="My Err"}
return {err="MyErr"}
return {err="a\0b"}
return {ok=1}
return {err=1, 5}
return {double=3.5}
return {double="x", 1}
return {big_number="123"}
return {big_number="12\r\n3"}
return {big_number=123}
return {{big_number="-123456789012345678901234567890"},{double=0.5},{double=-2.25},{double=1e15}}
return {{double=1/0},{double=-1/0},{double=-0.0},{double=123456789.125}}
redis.setresp(3) return {{big_number="1"},{double=2},{map={a=1}},{set={a=true}},{verbatim_string={format="txt",string="x"}},false,true}
return {{map={a={set={b=true}}}},{set={a=1,b=2}},{map={}},{set={}},{map={1,2}},{set={5}}}
return {map={a=1}}
return {map={[1]={2,3}}}
return {set={a=true}}
return {verbatim_string={format="txt",string="hi"}}
return {verbatim_string={string="hi"}, 1}
return print == nil
redis.setresp(3) return true
redis.setresp(3) return {true,false}
redis.setresp(3) return nil
return cjson.null
return function() end
return coroutine.create(function() end)
return KEYS
return ARGV
return {KEYS[1], ARGV[1], ARGV[2] + 1, #KEYS, #ARGV}
-- redis.*
return redis.error_reply("My Err")
return redis.error_reply("MyErr")
return redis.error_reply("-My Err")
return redis.error_reply("-Err")
return redis.error_reply("a\r\nb\r\n")
return redis.error_reply("")
return redis.error_reply(1)
return redis.error_reply()
return redis.error_reply("a","b")
return redis.status_reply("OK")
return redis.status_reply("a\r\nb")
return redis.status_reply(1)
return redis.call("get")
return redis.call()
return redis.call({})
return redis.call("nope")
return redis.call("set", "a", {})
return redis.call("set", "a", true)
return redis.pcall()
return redis.pcall("get")
return redis.pcall({})
return {pcall(redis.call,"get")}
local e = redis.pcall("get") return {e.err, tostring(e.ignore_error_stats_update)}
local e = redis.pcall("nope") return e.err
redis.call("set","s",1) return redis.call("lpush","s",1)
redis.call("set","s",1) return redis.pcall("lpush","s",1)
redis.call("set","s",1) local r = redis.pcall("lpush","s",1) return r.err
return redis.call("set","a","b")
return redis.call("get","missing")
return redis.call("get","missing") == false
return redis.call("set","n",3) and redis.call("incr","n")
redis.call("set","a",10) return redis.call("get","a")
redis.call("set","a",1e15) return redis.call("get","a")
redis.call("set","a",1e19) return redis.call("get","a")
[7.2]redis.call("set","a",-1e300) return redis.call("get","a")
redis.call("set","a",0.5) return redis.call("get","a")
[7.2]redis.call("set","a",0.1) return redis.call("get","a")
redis.call("set","a",1/0) return redis.call("get","a")
redis.call("set","a",-1/0) return redis.call("get","a")
redis.call("del","l") redis.call("rpush","l",1,2,3) return redis.call("lrange","l",0,-1)
redis.call("del","l") redis.call("rpush","l",1,2,3) return #redis.call("lrange","l",0,-1)
redis.call("del","h") redis.call("hset","h","a",1) return redis.call("hgetall","h")
redis.call("del","h") redis.call("hset","h","a",1) redis.setresp(3) return redis.call("hgetall","h")
redis.call("del","h") redis.call("hset","h","a",1) redis.setresp(3) return redis.call("hgetall","h").map.a
redis.call("del","z") redis.call("zadd","z",1.5,"a") return redis.call("zscore","z","a")
redis.call("del","z") redis.call("zadd","z",1.5,"a") redis.setresp(3) return redis.call("zscore","z","a")
redis.call("del","z") redis.call("zadd","z",1.5,"a") redis.setresp(3) return redis.call("zscore","z","a").double
redis.call("del","z") redis.call("zadd","z",1.5,"a") redis.setresp(3) return redis.call("zrange","z",0,-1,"withscores")
redis.call("del","z") redis.call("zadd","z",1.5,"a") return redis.call("zrange","z",0,-1,"withscores")
redis.call("del","q") redis.call("sadd","q","a") return redis.call("smembers","q")
redis.call("del","q") redis.call("sadd","q","a") redis.setresp(3) return redis.call("smembers","q")
redis.call("del","q") redis.call("sadd","q","a") redis.setresp(3) return tostring(redis.call("smembers","q").set.a)
redis.setresp(3) return redis.call("get","missing") == nil
redis.setresp(3) return redis.call("hmget","missing","a","b")
return redis.call("hmget","missing","a","b")
local r = redis.call("set","a","b") return r.ok
return redis.sha1hex()
return redis.sha1hex("")
return redis.sha1hex("abc")
return redis.sha1hex(12)
return redis.sha1hex({})
return redis.sha1hex("a","b")
return redis.setresp(4)
return redis.setresp()
return redis.setresp("x")
return redis.setresp("3")
return redis.log()
return redis.log(1)
return redis.log("x","y")
[7.2]return redis.log(9,"y")
return redis.log(redis.LOG_DEBUG,"y","z")
return {redis.LOG_DEBUG, redis.LOG_VERBOSE, redis.LOG_NOTICE, redis.LOG_WARNING}
return {redis.REPL_NONE, redis.REPL_AOF, redis.REPL_SLAVE, redis.REPL_REPLICA, redis.REPL_ALL}
return redis.set_repl(9)
[7.2]return redis.set_repl()
return redis.set_repl(redis.REPL_ALL)
return redis.set_repl("x")
return redis.replicate_commands()
return redis.breakpoint()
return redis.debug("x")
return redis.acl_check_cmd("nope")
return redis.acl_check_cmd("get","x")
return redis.acl_check_cmd()
[7.2]return redis.REDIS_VERSION_NUM
return type(redis.REDIS_VERSION)
return redis.register_function
return redis.nope
local t={} for k in pairs(redis) do t[#t+1]=k end table.sort(t) return t
-- Errors
error("x")
error("x", 0)
error("x", 2)
error("x", 3)
error({err="x y"})
error({err="x y", foo=1})
error("a\0b\nc")
error(nil)
error()
error(12)
error(true)
local function f() error("deep") end f()
local function f() error("deep", 2) end f()
local function f() error("deep", 2) end return f()
x=1
return x
redis.x=1
redis=1
_G.x=1
_G = 1
string.x=1
return _G.x
local function f() local x = nil; return x.y end return f()
local x = {} x.y.z = 1
local x = 1 return x()
nofunc()
return ("x"):bad()
return string.bad("x")
return {} .. "x"
return 1 .. {}
return {} + 1
return "abc" + 1
return 1 < "x"
return {} < {}
return #5
return nil > 1
return -{}
for i = 1, "x" do end
for i = 1, 10, nil do end
local t = {} t[nil] = 1
local t = {} t[0/0] = 1
return {pcall(error)}
return {pcall(error,{err="E"})}
return {pcall(error,{1,2})}
return {pcall(error,"x",0)}
return {pcall(error,"x")}
return {pcall(error,12)}
return {pcall(function() error({err="q", 4}) end)}
return {pcall(function() return 1,2,nil,4 end)}
return {pcall(function() x = 1 end)}
return {pcall(function() return y end)}
return {pcall(12)}
return select(2, pcall(nil))
return {xpcall(function() error("x") end, function(e) return "h"..e end)}
return {xpcall(function() redis.call("nope") end, function(e) return e.err end)}
return {xpcall(function() return 1,2 end, function(e) return e end)}
return {xpcall(function() error("x") end, 12)}
return {xpcall(function() error("x") end, function(e) error("y") end)}
[tail]return xpcall(function() end)
[tail]return xpcall()
[quirk]return pcall(pcall)
return pcall(xpcall)
local function f() return f() + 1 end f()
local function f() return f() + 1 end return {pcall(f)}
local s = string.rep; s()
string.rep()
return ("x"):rep()
return ("x"):rep({})
return {pcall(string.rep)}
return string.rep("x", "y")
return select(2, pcall(string.rep, "x", {}))
return assert(false)
return assert(nil, "msg")
return assert(1, 2)
assert()
assert(false, {err="in table"})
return {select(2, "a", "b", "c")}
return select("#", 1, nil, nil)
return select(-1, 1, 2)
return select(0)
return tostring(nil) .. tostring(true) .. tostring(12) .. tostring("x") .. tostring(1.5)
[tail]return tostring()
return tostring(setmetatable({}, {__tostring = function() return "T" end}))
return {tonumber("0x10"), tonumber("10", 2), tonumber("zz", 36), tonumber("x"), tonumber("1e3"), tonumber(" 5 ")}
[tail]return tonumber()
return tonumber("8", 8)
return type()
return type(nil) .. type(1) .. type("") .. type({}) .. type(type) .. type(cjson.null)
return rawequal({}, {})
return rawget({5}, 1)
return rawset({}, 1, 2)[1]
return rawset(redis,"x",1)
return rawget(redis,"x")
return type(rawget(redis,"call"))
return rawget(1)
return rawget()
return rawset({}, nil, 1)
return setmetatable(_G, {})
return setmetatable(redis, {})
return setmetatable({}, 1)
return setmetatable({})
return setmetatable(1, {})
return getmetatable(setmetatable({}, {__metatable="locked"}))
return setmetatable(setmetatable({}, {__metatable="locked"}), {})
return tostring(getmetatable(redis))
return getmetatable("").__index == string
return setmetatable({}, {__index=function(t,k) return k.."!" end}).foo
local t = setmetatable({}, {__newindex=function(t,k,v) rawset(t,k,v*2) end}) t.a = 2 return t.a
local t = setmetatable({}, {__call=function(self, a) return a + 1 end}) return t(2)
local t = setmetatable({}, {__add=function(a, b) return 7 end}) return t + 1
local t = setmetatable({}, {__eq=function(a, b) return true end}) return t == setmetatable({}, getmetatable(t))
local t = setmetatable({}, {__len=function(a, b) return 9 end}) return #t
local t = setmetatable({}, {__concat=function(a, b) return "c" end}) return t .. "x"
return {ipairs({1,2})}
local n = 0 for i, v in ipairs({1,2,nil,4}) do n = n + v end return n
local t = {} for k, v in pairs({a=1,b=2,c=3,d=4,e=5,f=6,g=7,h=8}) do t[#t+1] = k end return t
local t = {} for k, v in pairs({1,2,3,x=1,y=2,[100]=3,[1.5]=4,[true]=5}) do t[#t+1] = tostring(k) end return t
local t = {} for i = 1, 50 do t["k"..i] = i end t.k7 = nil local r = {} for k in pairs(t) do r[#r+1] = k end return r
pairs()
pairs(nil)
ipairs()
return next({})
return {next({5})}
return {next({5}, 1)}
[tail]return next({}, "x")
next()
return {unpack({1,2,3})}
return {unpack({1,2,3}, 2)}
return {unpack({1,2,3}, 2, 5)}
[tail]return unpack({},1,1e7)
unpack()
return _VERSION
return type(newproxy)
return type(print)
return type(dofile)
return type(loadfile)
return type(require)
return type(io)
return type(debug)
return type(module)
return type(package)
return loadstring("return 1 + 1")()
return {loadstring("return +")}
return {loadstring("x y", "=name")}
return {loadstring("x y", "@name")}
local a,b = loadstring("\27Lua") return b
return loadstring("return x")()
return loadstring("x = 1")()
return loadstring()
return load(function() return nil end)
local n = 0 return load(function() n = n + 1 if n == 1 then return "return " elseif n == 2 then return "5" end end)()
[tail]return load(12)
[tail]return load("return 1")
[quirk]local a, b = load(function() return {} end) return b
return collectgarbage("count") > 0
return collectgarbage("bad")
return collectgarbage()
local t={} for k in pairs(_G) do if k ~= "os" and k ~= "server" and k ~= "__redis__err__handler" then t[#t+1]=k end end table.sort(t) return t
-- decode_array_with_array_mt is newer than this Redis; the interop tests compare it with Redis 8.
local t={} for _,l in ipairs{"cjson","struct","bit","cmsgpack","string","table","coroutine","math"} do for k in pairs(_G[l]) do if k~="decode_array_with_array_mt" then t[#t+1]=l.."."..k end end end table.sort(t) return t
if
return return
local x = = 1
x = "unfinished
return [[unfinished
return 1 +* 2
for
goto x
local function end
return "\999"
#!lua flags=x\n\\return 1
#!lua\n\\return x
#!lua flags=no-writes\n\\return 1
#!lua flags=no-writes,allow-stale,allow-oom,no-cluster,allow-cross-slot-keys\n\\return 1
#!lux\n\\1
#!lua
#!lua a=1\n\\1
#!lua flags=\n\\return 5
#!\n\\return 5
-- Coroutines
coroutine.wrap(function() error("x") end)()
coroutine.wrap(function() error({err="x y"}) end)()
return {coroutine.resume(coroutine.create(function() error("x") end))}
return {coroutine.resume(coroutine.create(function() error({err="x"}) end))}
return {coroutine.resume(coroutine.create(function(a) local b = coroutine.yield(a + 1) return b end), 5)}
local c = coroutine.create(function(a) local b = coroutine.yield(a + 1) return b * 2 end) coroutine.resume(c, 5) return {coroutine.resume(c, 7)}
local c = coroutine.create(function() end) coroutine.resume(c) return {coroutine.resume(c)}
local c = coroutine.create(function() end) return {coroutine.status(c), coroutine.resume(c), coroutine.status(c)}
local f = coroutine.wrap(function() for i = 1, 3 do coroutine.yield(i) end end) return {f(), f(), f()}
local f = coroutine.wrap(function() end) f() f()
return coroutine.running()
coroutine.yield(1)
[tail]return coroutine.create(1)
return coroutine.wrap(print)
[tail]return coroutine.resume(1)
return coroutine.status(1)
local c = coroutine.create(function() return redis.call("nope") end) local a, b = coroutine.resume(c) return b.err
local c = coroutine.create(function() return redis.call("set", "a", "co") end) local a, b = coroutine.resume(c) return b
local c = coroutine.create(function() pcall(coroutine.yield) end) return {coroutine.resume(c)}
-- Tables
return table.concat({1,2,3})
return table.concat({1,2,3}, ",")
return table.concat({1,2,3}, ",", 2)
return table.concat({1,2,3}, ",", 2, 3)
return table.concat({1,2,3}, ",", 2, 5)
return table.concat({1,{},3})
return table.concat({}, ",")
return table.concat()
local t = {1,2} table.insert(t, 3) return t
local t = {1,2} table.insert(t, 1, 3) return t
local t = {1,2} table.insert(t, 5, 3) return {t[5], #t}
table.insert({}, 1, 2, 3)
table.insert({})
table.insert(nil, 1)
table.insert({}, "x", 1)
return table.insert(redis,1)
local t = {1,2,3} return {table.remove(t), #t}
local t = {1,2,3} return {table.remove(t, 1), t[1], t[2]}
return table.remove({})
return table.remove({}, 5)
return table.remove()
local t = {3,1,2} table.sort(t) return t
local t = {"b","a","c"} table.sort(t) return t
local t = {3,1,2,5,4,9,8,7} table.sort(t, function(a, b) return a > b end) return t
return table.sort({3,"x",1})
table.sort({3,2,1}, 5)
table.sort({1,2,3,4,5}, function() return true end)
table.sort({1,2,3}, function(a, b) error("in sort") end)
table.sort({1,2,3}, function(a, b) return redis.call("nope") end)
local t = {} for i = 1, 40 do t[i] = {i % 5, i} end table.sort(t, function(a, b) return a[1] < b[1] end) local r = {} for i, v in ipairs(t) do r[i] = v[2] end return r
return table.maxn({1,2,[10]=3})
return table.getn({1,2})
table.setn({}, 1)
local r = {} table.foreach({a=1,b=2}, function(k, v) r[#r+1] = k end) return r
return table.foreachi({5,6,7}, function(k, v) if v == 6 then return k end end)
table.foreach({}, 1)
table.foreachi({1}, function() error("each") end)
-- Strings
return {("hello"):find("l"), ("hello"):find("xyz"), ("hello"):find("")}
return {("hello"):find("l", -2)}
return {("hello"):find("", 10)}
return {("hello"):find("(h)(e)")}
return {("a.b"):find(".", 1, true), ("a.b"):find("%.")}
return {("abc"):find("b", 1, false)}
return {("hello world"):match("(%w+) (%w+)")}
return {("hello"):match("()ll()")}
return ("hello"):match(".-l")
return ("key = value"):match("^(%w+)%s*=%s*(%w+)$")
return ("THE (quick) fox"):find("%((%a+)%)")
return ("f(a(b)c)d"):match("%b()")
return ("THE (quick) fox"):gsub("%f[%a]%a+", "X")
return {("hello world"):gsub("o", "0")}
return {("hello world"):gsub("o", "0", 1)}
return {("hello"):gsub("", "-")}
return {("hello"):gsub("(l)(l)", "%2%1%0")}
return {("hello"):gsub("l", {l="L"})}
return {("hello"):gsub("l", {})}
return {("hello"):gsub("(.)", function(c) if c == "l" then return "L" end end)}
return {("hello"):gsub("l", function() return {} end)}
return {("hello"):gsub("l", function() error("in gsub") end)}
return {("hello"):gsub("l", function() return redis.call("nope") end)}
return {("abc"):gsub("%w", "%%%0")}
return {("abc"):gsub("^a", "x")}
return {("aaa"):gsub("^a", "x")}
return {("abc"):gsub("b*", "-")}
return {("abc"):gsub("b*", function() return "-" end)}
return ("abc"):gsub("b", "%9")
return ("abc"):gsub("(b", "x")
return ("abc"):gsub("b)", "x")
return ("abc"):gsub("[b", "x")
return ("abc"):gsub("%", "x")
return ("abc"):gsub("%f", "x")
return ("abc"):gsub("%b", "x")
return ("abc"):gsub("b", true)
return ("abc"):gsub("b")
return ("x"):find("%1")
return ("xx"):find("(x)%1")
return ("xy"):match("()%1")
return ("abc"):find("[a-c]+")
return ("a-c"):find("[a%-]+")
return ("]"):find("[]]")
return ("^"):find("[%^]")
return ("abc"):match("[^a]+")
return ("a\0b"):find("\0")
return ("a\0b"):match("a%zb")
return ("  x "):match("^%s*(.-)%s*$")
return ("2024-01-02"):match("(%d+)-(%d+)-(%d+)")
local t = {} for w in ("one two three"):gmatch("%a+") do t[#t+1] = w end return t
local t = {} for k, v in ("a=1, b=2"):gmatch("(%w+)=(%w+)") do t[#t+1] = k .. v end return t
local t = {} for p in ("abc"):gmatch("()") do t[#t+1] = p end return t
local t = {} for w in string.gfind("a b", "%a") do t[#t+1] = w end return t
for w in ("a"):gmatch("(") do end
return ("x"):gmatch()
return string.rep("x", 3, ",")
return string.rep("ab", 3)
return string.rep("x", -1)
return string.rep("x", 0)
return ("hello"):sub(2, 3)
return ("hello"):sub(-3)
return ("hello"):sub(-3, -2)
return ("hello"):sub(4, 2)
return ("hello"):sub(0)
return ("hello"):sub(-100, 100)
return ("hello"):sub()
return {("hello"):byte(1, -1)}
return string.char(104, 105)
return string.char(256)
return ("Hello"):upper() .. ("Hello"):lower()
return ("hello"):reverse()
return ("hello"):len()
return #"a\0b"
return type(string.dump(function() end))
return string.format("%d %i %5d|%-5d|%05d|%+d", 1, 2, 3, 4, 5, 6)
return string.format("%d", 3.99)
return string.format("%d", "10")
return string.format("%d", "x")
return string.format("%x %X %o %#x %u", 255, 255, 8, 255, 7)
return string.format("%x", -1)
return string.format("%s %s", "a", 1)
return string.format("%s", true)
return string.format("%s", nil)
return string.format("%s")
return string.format("%10s|%-10s|%.2s", "abc", "abc", "abc")
return string.format("%5.2s|%q","abc","a\nb\0c\r\"")
return string.format("%q", 12)
return string.format("%f %.2f %10.3f|%-10.1f|%+f", 1.5, 1.005, 3.14159, 2.25, 1)
return string.format("%e %.2e %E", 12345.678, 0.00012, 1e100)
return string.format("%g %g %g %g %G", 1e20, 0.1, 100000, 1e-5, 1e-10)
return string.format("%.3g %#g %.10g", 12345, 1, 1/3)
return string.format("%g %f %d", 1/0, -1/0, 5)
return string.format("%c%c", 65, 66)
return string.format("%%")
return string.format("%y", 1)
return string.format("%", 1)
return string.format("%123d", 1)
return string.format("%.123d", 1)
return string.format("%------d", 1)
return string.format("%.0f %.0f %.0f", 0.5, 1.5, 2.5)
return string.format("%.20f", 0.1)
return string.format("%5s", "a\0b")
return string.format("% d % d", 5, -5)
return string.format("%.3d %5.3d", 5, 5)
return string.format("%s", string.rep("x", 120))
return string.format("%200d", 1)
return {1e15, 2^53, 0.1, 1/3, 1e100, -1e-10, 123456789012345678} and table.concat({1e15, 2^53, 0.1, 1/3, 1e100, -1e-10, 123456789012345678}, " ")
return 0.1 .. " " .. 1e15 .. " " .. 1e14 .. " " .. 2^63 .. " " .. 1/0 .. " " .. -1/0
return "10" + 5
return "0x10" + 0
return 10 .. ""
return 7 % 3 .. " " .. -7 % 3 .. " " .. 7 % -3 .. " " .. 5.5 % 2
return 2^10 .. " " .. 7 / 2
-- Math
return {math.floor(-1.5), math.ceil(-1.5), math.abs(-3), math.max(1,5,3), math.min(1,5,3)}
return {math.fmod(7,3), math.modf(3.7), math.sqrt(16), math.pow(2,3)}
return tostring(math.pi) .. tostring(math.huge)
return math.random(0)
return math.random(2, 1)
return math.random(1, 2, 3)
return math.random("x")
math.randomseed(1) return {math.random(1000), math.random(1000), math.random(5, 10), tostring(math.random())}
math.randomseed(-5) return {math.random(1000), math.random(1000), math.random(5, 10), tostring(math.random())}
math.randomseed(123456789) return {math.random(1000000), math.random(1000000)}
return math.randomseed()
return math.floor("x")
return math.max()
math.x = 1
return {math.ldexp(1, 5), math.frexp(8), math.log10(1000), math.exp(0), math.log(1)}
-- bit
return {bit.tobit(0xffffffff), bit.tobit(2^32+5), bit.tobit(-1), bit.tobit(1.5), bit.tobit(2.5)}
return {bit.band(0xff, 0x0f), bit.bor(1, 2, 4), bit.bxor(5, 3), bit.bnot(0)}
return {bit.lshift(1, 31), bit.rshift(-1, 28), bit.arshift(-256, 4), bit.lshift(1, 33)}
return {bit.rol(0x12345678, 12), bit.ror(0x12345678, 12), bit.bswap(0x12345678)}
return {bit.tohex(1), bit.tohex(-1), bit.tohex(255, 2), bit.tohex(255, -4), bit.tohex(255, 0), bit.tohex(255, 100)}
return bit.band()
return bit.band("x")
return bit.band("5", 4)
return bit.tobit({})
-- cjson
return cjson.encode({1,2,3})
return cjson.encode({a=1})
return cjson.encode({})
return cjson.encode({{},{1},{a={}}})
return cjson.encode("a\"b\\c/d\n\t\r\b\f\1\127\200")
return cjson.encode({1,nil,3})
return cjson.encode({[1]=1,[5]=5})
return cjson.encode({[1]=1,[100]=5})
return cjson.encode({[1]=1,x=5})
return cjson.encode({[1.5]=1})
return cjson.encode({[-1]=1})
return cjson.encode({[true]=1})
return cjson.encode(function() end)
return cjson.encode({function() end})
return cjson.encode(nil)
return cjson.encode(true)
return cjson.encode(cjson.null)
return cjson.encode(12) .. cjson.encode(1.5) .. cjson.encode(1e20) .. cjson.encode(0.1) .. cjson.encode(1/3)
return cjson.encode(-0)
return cjson.encode(1/0)
return cjson.encode(0/0)
return cjson.encode()
return cjson.encode(1, 2)
local t = {} for i = 1, 1005 do t = {t} end return cjson.encode(t)
local t = {} for i = 1, 900 do t = {t} end return #cjson.encode(t)
cjson.encode_max_depth(3) local a, b = pcall(cjson.encode, {{{{}}}}) cjson.encode_max_depth(1000) return b
return cjson.encode(cjson.decode('{"a":[1,2,{"b":null}],"c":"d"}'))
return cjson.decode("[1,null,3]")
return tostring(cjson.decode("null"))
return cjson.decode('"\\u00e9\\ud83d\\ude00\\n\\/"')
return cjson.decode('"\\ud83d"')
return cjson.decode('"\\x"')
return cjson.decode('"abc')
return cjson.decode('[1,2')
return cjson.decode('[1 2]')
return cjson.decode('{"a" 1}')
return cjson.decode('{1:2}')
return cjson.decode('{"a":1')
return cjson.decode('{"a":1,}')
return cjson.decode('[1,]')
return cjson.decode('')
return cjson.decode(' ')
return cjson.decode('nope')
return cjson.decode('truex')
return cjson.decode('1 2')
return cjson.decode('a')
return cjson.decode('}')
return cjson.decode('+1')
return cjson.decode('[1.5e3, -2, 0x10, 1e5]')
return tostring(cjson.decode('[inf]')[1])
return tostring(cjson.decode('[nan]')[1] ~= nil)
return cjson.decode('-')
return cjson.decode('\0\0')
return cjson.decode()
return cjson.decode({})
return cjson.decode(12)
return cjson.decode('{"a":1,"a":2}').a
return cjson.decode(string.rep("[", 1001))
return #cjson.decode(string.rep("[", 1000) .. string.rep("]", 1000))
cjson.decode_invalid_numbers(false) local a, b = pcall(cjson.decode, "[0x10]") cjson.decode_invalid_numbers(true) return b
cjson.decode_max_depth(2) local a, b = pcall(cjson.decode, "[[[1]]]") cjson.decode_max_depth(1000) return b
cjson.encode_number_precision(3) local r = cjson.encode(1/3) cjson.encode_number_precision(14) return r
cjson.encode_invalid_numbers("null") local r = cjson.encode({0/0, 1/0}) cjson.encode_invalid_numbers(false) return r
cjson.encode_invalid_numbers(true) local r = cjson.encode({0/0, 1/0, -1/0}) cjson.encode_invalid_numbers(false) return r
cjson.encode_sparse_array(true) local r = cjson.encode({[1]=1,[100]=5}) cjson.encode_sparse_array(false, 2, 10) return r
return {cjson.encode_sparse_array()}
return {cjson.encode_max_depth(), cjson.decode_max_depth(), cjson.encode_number_precision()}
return cjson.encode_max_depth(0)
return cjson.encode_number_precision(15)
return cjson.encode_max_depth(1, 2)
return cjson.encode_invalid_numbers("bad")
return {tostring(cjson.encode_keep_buffer()), tostring(cjson.encode_invalid_numbers()), tostring(cjson.decode_invalid_numbers())}
return cjson._NAME .. cjson._VERSION
return cjson.new().encode({1})
return cjson.new().decode("[1]")
-- cmsgpack
return cmsgpack.pack(1)
return cmsgpack.pack(1, "a", true, nil, false, {1,2}, {a=1})
return cmsgpack.pack(127, 128, 255, 256, 65535, 65536, 4294967295, 4294967296, 2^53)
return cmsgpack.pack(-1, -32, -33, -128, -129, -32768, -32769, -2147483648, -2147483649)
return cmsgpack.pack(1.5, 0.1, 1/0, 1e300)
return cmsgpack.pack(string.rep("x", 31), string.rep("x", 32), string.rep("x", 255), string.rep("x", 256))
return cmsgpack.pack({}, {{}}, {1,nil,3}, {[2]=1}, {[1]=1,[3]=3}, {[1.5]=1})
return cmsgpack.pack({1,2,3,4,5,6,7,8,9,10,11,12,13,14,15,16})
local t = {} t[1] = t return cmsgpack.pack(t)
return cmsgpack.pack(function() end)
return cmsgpack.pack()
return {cmsgpack.unpack(cmsgpack.pack(1, "a", true, false, {1,2}, 1.5, -5, 300, 70000, 2^40, -300, -70000, -2^40))}
return cmsgpack.unpack(cmsgpack.pack({a={b={1,2,3}}})).a.b
return cmsgpack.unpack("\xc1")
return cmsgpack.unpack("\193")
return cmsgpack.unpack("\220")
return cmsgpack.unpack("\162a")
return cmsgpack.unpack("")
return cmsgpack.unpack()
return {cmsgpack.unpack_one(cmsgpack.pack(1,2,3))}
return {cmsgpack.unpack_one(cmsgpack.pack(1,2,3), 1)}
return {cmsgpack.unpack_limit(cmsgpack.pack(1,2,3), 2)}
return {cmsgpack.unpack_limit(cmsgpack.pack(1,2,3), 2, 2)}
return cmsgpack.unpack_limit("x")
return cmsgpack.unpack_one("x", -1)
return cmsgpack.unpack_one("x", 5)
return {cmsgpack.unpack("\207\255\255\255\255\255\255\255\255")}
return {cmsgpack.unpack("\211\255\255\255\255\255\255\255\254")}
return cmsgpack.unpack("\129\192\1")
return cmsgpack._NAME .. cmsgpack._VERSION .. cmsgpack._COPYRIGHT .. cmsgpack._DESCRIPTION
-- struct
return struct.pack("b", 1) .. struct.pack(">h", 258) .. struct.pack("<i", 1) .. struct.pack(">I3", 66051)
return struct.pack("bBhHlLTiI", -1, 255, -2, 65535, -3, 3, 4, -5, 5)
return struct.pack("fd", 1.5, 2.5) .. struct.pack(">fd", 1.5, 2.5)
return struct.pack("s", "abc") .. struct.pack("c2", "abc") .. struct.pack("c0", "abc")
return struct.pack("!4bi", 1, 2) .. struct.pack("!bhd", 1, 2, 3)
return struct.pack("bxb", 1, 2)
return struct.pack("c5", "abc")
return struct.pack("q", 1)
return struct.pack("i33", 1)
return struct.pack("i99999999999", 1)
return struct.pack("!3", 1)
return struct.pack("b")
return struct.pack("b", "x")
return struct.pack("i9", -1)
return {struct.unpack("b", "\255"), struct.unpack("B", "\255"), struct.unpack(">h", "\1\2"), struct.unpack("<h", "\1\2")}
return {struct.unpack("bBhH", "\1\2\3\4\5\6")}
return {struct.unpack("s", "abc\0def")}
return {struct.unpack("c3", "abcdef")}
return {struct.unpack("bc0", "\3abcdef")}
return {struct.unpack("c0", "abc")}
return {struct.unpack("s", "abc")}
return {struct.unpack("i", "abc")}
return {struct.unpack("b", "abc", 2)}
return {struct.unpack("b", "abc", 0)}
return {struct.unpack("b", "abc", 4)}
local a, b = struct.unpack("fd", struct.pack("fd", 1.5, 2.5)) return {tostring(a), tostring(b)}
return {struct.size("bhid"), struct.size("!bhid"), struct.size("c10"), struct.size("i3")}
return struct.size("s")
return struct.size("c0")
return struct.size("?")
