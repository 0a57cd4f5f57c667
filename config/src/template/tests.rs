#![allow(clippy::unwrap_used)]

use proptest::prelude::*;

use super::*;

fn environment(name: &str) -> Option<String> {
    let known = [("DB", "Postgres12"), ("EMPTY", ""), ("SEEDS", "a, b,c"), ("WORD", "say \"hi\""), ("TWO", "1\n2")];
    known.iter().find(|(known, _)| *known == name).map(|(_, value)| (*value).to_owned())
}

fn rendered(source: &str) -> Result<String, String> {
    // The `|` stops actions from trimming whitespace before the test's source.
    let source = format!("# enable-template {{{{/* */}}}}\n|{source}");
    match render(&source, &environment) {
        Ok(rendered) => Ok(rendered.text.split_once('|').unwrap().1.to_owned()),
        Err(problem) => Err(format!("{}: {}", problem.at.line, problem.cause)),
    }
}

#[test]
fn values_and_functions() {
    for (source, expected) in [
        ("a", "a"),
        ("{{ env \"DB\" }}", "Postgres12"),
        ("{{ env \"NONE\" }}.", "."),
        ("{{ default \"x\" (env \"EMPTY\") }}", "x"),
        ("{{ env \"EMPTY\" | default \"x\" | upper }}", "X"),
        ("{{ default \"x\" (env \"DB\") | lower }}", "postgres12"),
        ("{{ $db := env \"DB\" }}{{ $db }}/{{ $db | quote }}", "Postgres12/\"Postgres12\""),
        ("{{ env \"WORD\" | quote }}", "\"say \\\"hi\\\"\""),
        ("{{ env \"WORD\" | squote }}", "'say \"hi\"'"),
        ("{{ coalesce (env \"NONE\") (env \"EMPTY\") \"7\" }}", "7"),
        ("{{ print \"a\" \":\" 7 8 }}", "a:7 8"),
        (
            "{{ eq (env \"DB\") \"x\" \"Postgres12\" }} {{ ne 1 1 }} {{ not \"\" }} {{ empty 0 }}",
            "true false true true",
        ),
        ("{{ or (env \"EMPTY\") \"b\" }}{{ and \"a\" \"\" }}{{ and 1 2 }}", "b2"),
        ("{{ ternary \"y\" \"n\" true }}{{ true | ternary \"y\" \"n\" }}", "yy"),
        ("{{ replace \"1\" \"0\" (env \"DB\") }}", "Postgres02"),
        ("{{ splitList \",\" (env \"SEEDS\") | join \";\" }}", "a; b;c"),
        ("{{ `\"raw\\` }}{{ \"\\t\\\\\" }}", "\"raw\\\t\\"),
        ("{{/* env \"DB\" }} */}}a", "a"),
        ("a\n  {{- \" b\" -}}  \n c", "a bc"),
        ("{{- \"a\" }} b", "a b"),
        ("{{ \"}}\" }}", "}}"),
        ("{{ . }}", "<no value>"),
    ] {
        assert_eq!(rendered(source).as_deref(), Ok(expected), "{source}");
    }
}

#[test]
fn blocks() {
    let choice =
        "{{ if eq (env \"DB\") \"a\" }}1{{ else if env \"EMPTY\" }}2{{ else if env \"DB\" }}3{{ else }}4{{ end }}";
    for (source, expected) in [
        (choice, "3"),
        ("{{ with env \"DB\" }}<{{ . }}>{{ end }}{{ with env \"EMPTY\" }}no{{ else }}yes{{ end }}", "<Postgres12>yes"),
        ("{{ range splitList \",\" (env \"SEEDS\") }}[{{ trim . }}]{{ end }}", "[a][b][c]"),
        ("{{ range $i, $s := splitList \",\" \"x,y\" }}{{ $s }}{{ . }}{{ end }}", "xxyy"),
        ("{{ range nil }}a{{ else }}b{{ end }}", "b"),
        ("{{ $a := 1 }}{{ if true }}{{ $a = 2 }}{{ $a := 3 }}{{ $a }}{{ end }}{{ $a }}", "32"),
        ("{{ with $x := env \"DB\" }}{{ $x }}{{ end }}", "Postgres12"),
    ] {
        assert_eq!(rendered(source).as_deref(), Ok(expected), "{source}");
    }
}

#[test]
fn templates_for_dockerize_are_rendered() {
    let source = "a: {{ default .Env.SET \"no\" }}\nb: {{ default .Env.UNSET \"yes\" | upper }}\n\
                  c: [{{ range split .Env.SET \",\" }}'{{ . }}',{{ end }}]\n";
    let rendered = super::render(source, &|name| (name == "SET").then(|| "x,y".to_owned())).unwrap();
    assert_eq!(rendered.text, "a: x,y\nb: YES\nc: ['x','y',]\n");
    assert_eq!(super::template_line("# once: {{ .Env.A }}\na: b"), None);
}

#[test]
fn unsupported_features_are_reported_with_their_line() {
    for (source, expected) in [
        (
            "\n{{ toYaml . }}",
            "3: the template cannot be rendered: there is no function toYaml; the functions here are and",
        ),
        ("{{ defualt 1 2 }}", "there is no function defualt; did you mean default?"),
        ("{{ .Values.x }}", "there is no .Values.x; variables of the environment are env \"NAME\""),
        ("{{ env }}", "env does not take 0 values"),
        ("{{ lower 1 }}", "lower takes text, not 1"),
        ("{{ fail \"no DB\" }}", "rendered: no DB"),
        ("{{ $a }}", "there is no variable $a"),
        ("{{ $a = 1 }}", "there is no variable $a"),
        ("{{ if true }}", "if has no end"),
        ("{{ if true }}{{ else }}", "else has no end"),
        ("{{ end }}", "there is no block to end here"),
        ("{{ template \"x\" }}", "template is not rendered here"),
        ("{{ env \"DB\"", "an action is not closed"),
        ("{{ \"a }}", "an action is not closed"),
        ("{{ }}", "an action is empty"),
        ("{{ (env \"DB\" }}", "a bracket is not closed"),
        ("{{ env \"DB\") }}", "a bracket is closed that was not opened"),
        ("{{ 1 2 }}", "several values"),
        ("{{ 1 | 2 }}", "after | a function is missing"),
        ("{{ 1.5 }}", "1.5 is not a whole number"),
        ("{{ \"\\q\" }}", "\\q is not a supported escape"),
        ("{{ 1 & 2 }}", "'&' is not valid in an action"),
        ("{{ range \"abc\" }}{{ end }}", "range takes a list, not abc"),
    ] {
        let trouble = rendered(source).unwrap_err();
        assert!(trouble.contains(expected) && !trouble.contains('\n'), "{source}: {trouble}");
    }
}

#[test]
fn a_template_has_bounds() {
    let list = format!("{{{{ $l := splitList \",\" \"{}\" }}}}", ",".repeat(99));
    let nested = |times: usize, inner: &str| {
        format!("{list}{}{inner}{}", "{{ range $l }}".repeat(times), "{{ end }}".repeat(times))
    };
    assert!(rendered(&nested(8, "")).unwrap_err().contains("steps"));
    assert!(rendered(&nested(2, &"x".repeat(2000))).unwrap_err().contains("bytes"));
    assert!(rendered(&nested(100, "")).unwrap_err().contains("nested blocks or brackets"));
    assert!(
        rendered(&format!("{{{{ {}1{} }}}}", "(".repeat(100), ")".repeat(100)))
            .unwrap_err()
            .contains("nested blocks or brackets")
    );
}

#[test]
fn positions_map_to_the_template() {
    let source =
        "# enable-template\n{{ $a := 1 }}\na:\n  {{- if true }}\n  b: {{ env \"TWO\" }}\n  c: d\n  {{- end }}\ne: f\n";
    let rendered = render(source, &environment).unwrap();
    assert_eq!(rendered.text, "# template\n\na:\n  b: 1\n2\n  c: d\ne: f\n");
    let places: Vec<(u64, u64)> = (1..=7)
        .map(|line| rendered.place(Position { file: 0, line, column: 4 }))
        .map(|at| (at.line, at.column))
        .collect();
    assert_eq!(places, [(1, 4), (1, 4), (3, 4), (5, 1), (5, 1), (6, 4), (8, 4)]);
    // A file that is not a template keeps its positions.
    let plain = render("a: {{ b }}", &environment).unwrap();
    assert_eq!((plain.text.as_str(), plain.place(Position { file: 1, line: 9, column: 2 }).line), ("a: {{ b }}", 9));
}

proptest! {
    #[test]
    fn any_template_is_answered(pieces in proptest::collection::vec(prop_oneof![
        "[a-z\"`$(). |:=]{0,6}",
        Just("{{".to_owned()), Just("}}".to_owned()), Just("{{ if 1 }}".to_owned()), Just("{{ end }}".to_owned()),
        Just("{{ range splitList \",\" \"a,b\" }}".to_owned()), Just("{{- env \"DB\" -}}".to_owned()),
        any::<char>().prop_map(String::from),
    ], 0..16)) {
        if let Err(trouble) = rendered(&pieces.concat()) {
            prop_assert!(!trouble.contains('\n'), "{trouble:?}");
        }
    }
}
