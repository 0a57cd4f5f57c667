//! Fuzzes every kind of configuration file, including templates.

use perdure_config::{
    AccessRules, Cause, DynamicConfigError, FileKind, Severity, Sources, check, check_file, decode, load, render,
    static_config::StaticConfig,
};
use perdure_tests::fuzz::{Fuzz, escaped};

const WORDS: &[&str] = &[
    ": ",
    "- ",
    "\n",
    "\n  ",
    "\n    ",
    "{}",
    "[]",
    "&a ",
    "*a",
    "<<: ",
    "!!binary ",
    "!!str ",
    "|\n",
    ">-\n",
    "---\n",
    "...\n",
    "? ",
    "%YAML 1.2\n",
    "#",
    "null",
    "~",
    "true",
    "0x1f",
    ".inf",
    "value",
    "constraints",
    "namespace",
    "frontend.rps",
    "persistence",
    "services",
    "clusterMetadata",
    "rules",
    "subjects",
    "apis",
    "kind: ConfigMap",
    "data",
    "# enable-template\n",
    "{{ ",
    " }}",
    "{{- ",
    "{{ range ",
    "{{ end }}",
    "{{ if ",
    "{{ else }}",
    "{{ $x := ",
    "default .Env.A ",
    "printf \"%d\" ",
    "| quote",
    "{{ template ",
    "{{ define \"a\" }}",
    "\t",
    "\u{feff}",
    "\u{2028}",
];

/// Existing files of the repository, reused as seeds.
const SAMPLES: [&str; 3] = [
    include_str!("../../config/cluster.yaml"),
    include_str!("../../config/src/environment.yaml"),
    include_str!("../../config/tests/static_sample.yaml"),
];

fn variable(name: &str) -> Option<String> {
    (name.len() < 8).then(|| format!("{name}: 1"))
}

#[test]
fn files() {
    let samples = SAMPLES.map(|sample| escaped(sample.as_bytes())).join("\n");
    let fuzz = Fuzz {
        name: "files",
        corpus: &format!("{}{samples}", include_str!("corpus/files.txt")),
        words: WORDS,
        message_at: None,
        steps: 300,
    };
    fuzz.run(|input| {
        let text = match decode(input.to_vec()) {
            Ok(text) => text,
            Err(error) => return error,
        };
        let checked = check_file(&text, None, &variable);
        for kind in [FileKind::Static, FileKind::Dynamic, FileKind::ConfigMap, FileKind::HelmValues] {
            check_file(&text, Some(kind), &variable);
        }
        let (_, rules) = AccessRules::read(&text);
        let rendered = render(&text, &variable).map_or_else(|_| text.clone(), |rendered| rendered.text);
        let (config, _) = StaticConfig::read(&[&rendered]);
        config.checked();
        // The check must predict whether a server accepts the file. A server tolerates unknown keys.
        let lives_with = |cause: &Cause| matches!(cause, Cause::Dynamic(DynamicConfigError::UnknownKey { .. }));
        let problems = check(&text, Some(FileKind::Dynamic)).problems;
        let refused =
            problems.iter().any(|problem| problem.severity() == Severity::Error && !lives_with(&problem.cause));
        let loaded = load(Sources { file: Some(&text), ..Sources::default() });
        assert_eq!(loaded.is_err(), refused, "{loaded:?}");
        let told = checked.problems.iter().chain(&rules).take(3).map(|problem| problem.cause.to_string());
        format!("{:?} {}", checked.kind, told.collect::<Vec<_>>().join(" "))
    });
}
