use super::*;
use crate::command::resolve;
use adapter_api::error::Stop;
use adapter_api::version::WITH_REVOKED_FIRST_ARGS;

fn user(rules: &str) -> User {
    let mut user = User::new(b"ann");
    user.set(&rules.split(' ').map(str::as_bytes).collect::<Vec<_>>()).unwrap();
    user
}

fn may(user: &User, line: &str) -> bool {
    let args: Vec<&[u8]> = line.split(' ').map(str::as_bytes).collect();
    user.check((resolve(&args).unwrap(), None, &args)).is_ok()
}

#[test]
fn user_description_matches_redis_and_round_trips() {
    let hash = "148de9c5a7a44d19e56cd9ae1a554bf67847afb0c58f6e12fa29ac7ddfca9940";
    for (rules, description) in [
        ("", "off sanitize-payload resetchannels -@all"),
        (
            "on >p ~a %R~b %RW~c &ch +get -@write +config|get +select|0 (~z +@read)",
            &*format!(
                "on sanitize-payload #{hash} ~a %R~b ~c resetchannels &ch -@all +get -@write +config|get +select|0 (~z \
                 resetchannels -@all +@read)"
            ),
        ),
        ("on nopass ~* &* +@all -@admin +get -get", "on nopass sanitize-payload ~* &* +@all -@admin -get"),
        ("+config|get +config|set -config", "off sanitize-payload resetchannels -@all -config"),
        ("~a ~a %W~a allkeys resetkeys %W~b %R~b", "off sanitize-payload ~b resetchannels -@all"),
        ("+@all (~a +get) clearselectors reset +GET", "off sanitize-payload resetchannels -@all +get"),
    ] {
        let described = user(rules);
        assert_eq!(String::from_utf8(described.description()).unwrap(), description, "{rules}");
        assert_eq!(User::parse(b"ann", description.as_bytes()).unwrap(), described, "{rules}");
    }
    assert_eq!(User::of_everybody("").description(), b"on nopass sanitize-payload ~* &* +@all");
    let mut binary = User::new(b"ann");
    binary.set(&[b"~\xff*", b"&\xfe", b"+get"]).unwrap();
    assert_eq!(User::parse(b"ann", &binary.description()).unwrap(), binary);
}

#[test]
fn rules_for_unknown_commands_are_preserved_and_ignored() {
    let text = "on sanitize-payload ~* resetchannels -@all +get +newer -@newest (resetchannels -@all +newer|sub +get)";
    let user = User::parse(b"ann", text.as_bytes()).unwrap();
    assert_eq!(String::from_utf8(user.description()).unwrap(), text);
    assert!(may(&user, "GET a") && !may(&user, "SET a 1"));
    assert!(User::parse(b"ann", b"on nothing").is_err());
}

#[test]
fn a_refused_rule_changes_nothing_and_says_why() {
    for (rules, why) in [
        ("on +nothing", "'+nothing': Unknown command or category name in ACL"),
        ("on +@nothing", "Unknown command or category"),
        ("on what", "'what': Syntax error"),
        ("on %~a", "Syntax error"),
        ("on ~* ~a", "Adding a pattern after the * pattern (or the 'allkeys' flag)"),
        ("on &* &a", "Adding a pattern after the * pattern (or the 'allchannels' flag)"),
        ("on <p", "The password you are trying to remove from the user does not exist"),
        ("on #abc", "The password hash must be exactly 64 characters"),
        ("on +config|get|x", "Allowing first-arg of a subcommand is not supported"),
        ("on +config|nothing", "Unknown command"),
        ("on +get|", "Syntax error"),
        ("on (~a", "Unmatched parenthesis in acl selector starting at '(~a'."),
        ("on (on)", "Syntax error"),
        ("on db=0,1", "'db=0,1': Limiting a user to some databases"),
        ("on (resetdbs)", "Limiting a user to some databases"),
    ] {
        let mut changed = User::new(b"ann");
        let refused = changed.set(&rules.split(' ').map(str::as_bytes).collect::<Vec<_>>()).unwrap_err();
        assert!(matches!(&refused, Stop::Error(text) if text.contains(why)), "{rules}: {refused:?}");
        assert_eq!(changed, User::new(b"ann"), "{rules}");
    }
}

#[test]
fn access_to_all_databases_is_the_default() {
    assert_eq!(user("on ~* alldbs +@all (~a alldbs +get)"), user("on ~* +@all (~a +get)"));
}

#[test]
fn a_denied_category_revokes_first_arguments_except_in_older_log_entries() {
    for (rules, line, is_allowed) in [
        ("+select|0 -@connection", "SELECT 0", false),
        ("+select|0 +@connection -@fast", "SELECT 0", false),
        ("+select|0 -@connection +select|1", "SELECT 0", false),
        ("+select|0 -@connection +select|1", "SELECT 1", true),
        ("+select|0 -@connection +select|0", "SELECT 0", true),
        ("+select|0 -@write", "SELECT 0", true),
        ("~* +sort|list -@write", "SORT list BY w_*", false),
    ] {
        let (ann, args) = (user(rules), line.split(' ').map(str::as_bytes).collect::<Vec<_>>());
        let in_log = |version| ann.check_in_log((resolve(&args).unwrap(), None, &args), version).is_ok();
        assert_eq!([may(&ann, line), in_log(WITH_REVOKED_FIRST_ARGS)], [is_allowed; 2], "{rules}: {line}");
        assert!(in_log(WITH_REVOKED_FIRST_ARGS - 1), "{rules}: {line}");
    }
}

#[test]
fn a_call_is_allowed_if_one_selector_allows_all_of_it() {
    let ann = user("on ~app:* %R~shared:* &news.* +@read +set +config|get +select|0 (~queue +@list)");
    for (line, is_allowed) in [
        ("GET app:1", true),
        ("GET shared:1", true),
        ("SET shared:1 x", false),
        ("SET app:1 x", true),
        ("SET app:1 x GET", true),
        ("MGET app:1 other", false),
        ("DEL app:1", false),
        ("LPUSH queue x", true),
        ("LPUSH app:1 x", false),
        ("SELECT 0", true),
        ("SELECT 1", false),
        ("CONFIG GET x", true),
        ("CONFIG SET x y", false),
        ("AUTH x", true),
        ("SPUBLISH news.1 x", false),
        ("SORT_RO app:1", true),
        ("SORT_RO app:1 BY nosort", true),
        ("SORT_RO app:1 BY w_*", false),
        ("SORT_RO app:1 GET #", false),
        ("RAFT.READ eventual GET app:1", true),
        ("RAFT.READ eventual GET other", false),
        ("RAFT.IF app:1 5 SET app:1 x", false),
    ] {
        assert_eq!(may(&ann, line), is_allowed, "{line}");
    }
    let wide = user("on ~a* +raft.read +raft.if +get +set");
    for (line, is_allowed) in [
        ("RAFT.READ eventual GET a", true),
        ("RAFT.READ eventual GET b", false),
        ("RAFT.READ eventual MGET a", false),
        ("RAFT.IF a 5 SET a x", true),
        ("RAFT.IF a 5 SET b x", false),
        ("RAFT.IF a 5 DEL a", false),
    ] {
        assert_eq!(may(&wide, line), is_allowed, "{line}");
    }
    assert!(!ann.may_do_everything() && User::of_everybody("x").may_do_everything());
}

#[test]
fn a_shard_channel_is_checked_as_a_channel_not_a_key() {
    let ann = user("on &news.* +@pubsub");
    for line in ["SPUBLISH news.1 x", "SSUBSCRIBE news.1 news.2", "PUBLISH news.1 x", "PSUBSCRIBE news.*"] {
        assert!(may(&ann, line), "{line}");
    }
    assert!(!may(&ann, "SPUBLISH other x") && !may(&ann, "PSUBSCRIBE *"));
}

#[test]
fn any_password_of_an_enabled_user_authenticates() {
    let ann = user("on >one >two");
    assert!(ann.is(b"one") && ann.is(b"two") && !ann.is(b"three") && !ann.is(b""));
    assert!(!user("off >one").is(b"one") && !user("on").is(b"") && user("on nopass").is(b"any"));
}

#[test]
fn a_password_hash_must_have_the_exact_length() {
    for digits in rules::HASH_DIGITS - 1..=rules::HASH_DIGITS + 1 {
        let result = User::new(b"ann").set(&[format!("#{}", "a".repeat(digits)).as_bytes()]);
        assert_eq!(result.is_ok(), digits == rules::HASH_DIGITS, "{digits}");
    }
}

#[test]
fn a_read_write_star_among_other_key_patterns_can_be_read_back() {
    for rules in ["%R~* %W~app:* %W~* +set", "%RW~* ~a +set", "~a %RW~* +set", "(%RW~* ~a +set)"] {
        let ann = user(rules);
        assert_eq!(User::parse(b"ann", &ann.description()).unwrap(), ann, "{rules}");
        assert!(may(&ann, "SET other v"), "{rules}");
    }
}

#[test]
fn a_rule_that_could_not_be_read_back_is_rejected() {
    for rule in ["+select|0 1", "(~f(*) +@all -set)", "(+get &c))"] {
        let error = User::new(b"ann").set(&[rule.as_bytes()]).unwrap_err();
        assert!(matches!(&error, Stop::Error(text) if text.ends_with("Syntax error")), "{rule}: {error:?}");
    }
    let ann = user("~f(*) +get|x) (~f(*)x +get|x))");
    assert_eq!(User::parse(b"ann", &ann.description()).unwrap(), ann);
}
