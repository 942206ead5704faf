//! A generator of random scripts.

/// Generates scripts from a seed, so that failures are reproducible.
pub struct ScriptGenerator(pub u64);

impl ScriptGenerator {
    pub fn below(&mut self, n: usize) -> usize {
        self.0 = self.0.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        (self.0 >> 33) as usize % n
    }

    pub fn pick<'a>(&mut self, from: &[&'a str]) -> &'a str {
        from[self.below(from.len())]
    }

    pub fn number(&mut self) -> String {
        match self.below(6) {
            0 => format!("{}", self.below(10)),
            1 => format!("-{}", self.below(1000)),
            2 => format!("{}.{}", self.below(100), self.below(1000)),
            3 => format!("{}e{}", self.below(100), self.below(20)),
            4 => format!("{}", self.below(1 << 31)),
            _ => self.pick(&["2^31", "2^32", "2^53", "-2^31", "0.5", "1/3", "-1.5", "255", "256"]).to_owned(),
        }
    }

    pub fn string(&mut self) -> String {
        const PARTS: &[&str] =
            &["a", "b", "ab", " ", "x1", ".", "%", "-", "\\0", "\\n", "\\255", "[", "(", "12", "/", "é"];
        let parts: Vec<_> = (0..self.below(6)).map(|_| self.pick(PARTS)).collect();
        format!("'{}'", parts.concat())
    }

    pub fn pattern(&mut self) -> String {
        const PARTS: &[&str] = &[
            "a", "b", ".", "%a", "%d", "%s", "[ab]", "[^a]", "(a", ")", "(.)", "()", "%1", "*", "+", "-",
            "?", "^", "$", "%b()", "%f[a]", "%",
        ];
        let parts: Vec<_> = (0..1 + self.below(4)).map(|_| self.pick(PARTS)).collect();
        format!("'{}'", parts.concat())
    }

    pub fn value(&mut self, depth: usize) -> String {
        match self.below(if depth == 0 { 5 } else { 8 }) {
            0 | 1 => self.number(),
            2 | 3 => self.string(),
            4 => self.pick(&["nil", "true", "false"]).to_owned(),
            5 => {
                let items: Vec<_> = (0..self.below(5)).map(|_| self.value(depth - 1)).collect();
                format!("{{{}}}", items.join(","))
            }
            6 => {
                let item = |maker: &mut Self| format!("[{}]={}", maker.key(), maker.value(depth - 1));
                let items: Vec<_> = (0..self.below(4)).map(|_| item(self)).collect();
                format!("{{{}}}", items.join(","))
            }
            _ => self.expression(depth - 1),
        }
    }

    pub fn key(&mut self) -> String {
        if self.below(2) == 0 { format!("'k{}'", self.below(9)) } else { format!("{}", 1 + self.below(20)) }
    }

    pub fn format(&mut self) -> String {
        let conversion = self.pick(&["d", "i", "u", "x", "X", "o", "c", "e", "E", "f", "g", "G", "s", "q"]);
        let flags = self.pick(&["", "", "-", "+", "0", "#", " "]);
        let (width, precision) = (self.pick(&["", "", "5", "12"]), self.pick(&["", "", ".0", ".3", ".10"]));
        // In C, the zero flag is undefined for strings.
        let flags = if "csq".contains(conversion) { "" } else { flags };
        let value =
            if "csq".contains(conversion) && self.below(2) == 0 { self.string() } else { self.number() };
        format!("string.format('%{flags}{width}{precision}{conversion}', {value})")
    }

    pub fn expression(&mut self, depth: usize) -> String {
        let (s, v, n) = (self.string(), self.value(depth), self.number());
        match self.below(24) {
            0 => format!("cjson.encode({v})"),
            1 => format!("cjson.decode(cjson.encode({{{v}}}))"),
            2 => format!("cjson.decode('{{\"a\":' .. cjson.encode({v}) .. '}}').a"),
            3 => format!("cmsgpack.pack({v}, {n})"),
            4 => format!("cmsgpack.unpack(cmsgpack.pack({v}))"),
            5 => format!(
                "struct.pack('{}', {n})",
                self.pick(&["b", "B", ">h", "<H", "i", ">I3", "l", "f", ">d", "!4i"])
            ),
            6 => format!(
                "{{struct.unpack('{}', {s} .. 'abcdefgh')}}",
                self.pick(&["b", "B", ">h", "<H", "i3", "c2", "bc0"])
            ),
            7 => format!(
                "bit.{}({n}, {})",
                self.pick(&["band", "bor", "bxor", "lshift", "rshift", "arshift", "rol", "ror"]),
                self.number()
            ),
            8 => format!("bit.{}({n})", self.pick(&["tobit", "bnot", "bswap", "tohex"])),
            9 => self.format(),
            10 => format!("{{string.find({s} .. {s}, {})}}", self.pattern()),
            11 => format!("{{string.match({s} .. 'aab12', {})}}", self.pattern()),
            12 => format!(
                "{{string.gsub({s} .. 'abba', {}, {})}}",
                self.pattern(),
                self.pick(&["'<%0>'", "'%1'", "{a='A'}", "function(x) return x .. '.' end", "''"])
            ),
            13 => format!("{{string.byte({s}, 1, -1)}}"),
            14 => format!(
                "string.sub({s} .. 'hello', {}, {})",
                self.below(9) as i64 - 4,
                self.below(9) as i64 - 4
            ),
            15 => format!("string.{}({s})", self.pick(&["upper", "lower", "reverse", "len"])),
            16 => format!("string.rep({s}, {})", self.below(5)),
            17 => format!("table.concat({{{n}, {s}, {n}}}, {s})"),
            18 => format!(
                "(function() local t = {{{n},{},{}}} table.sort(t) return t end)()",
                self.number(),
                self.number()
            ),
            19 => format!("{{pcall(function() return {v} + {n} end)}}"),
            20 => format!("tostring({n}) .. {n}"),
            21 => format!("{{redis.call('set', {s} .. 'k', {n}), redis.call('get', {s} .. 'k')}}"),
            22 => format!("redis.pcall({s}, {v})"),
            _ => format!("tonumber({s} .. '')"),
        }
    }
}
