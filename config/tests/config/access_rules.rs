//! The file of `authorizer: rules`.

use perdure_config::AccessRules;

fn problems(text: &str) -> Vec<String> {
    let (_, problems) = AccessRules::read(text);
    problems.iter().map(|problem| format!("{}:{}: {}", problem.at.line, problem.at.column, problem.cause)).collect()
}

#[test]
fn rules_are_read() {
    let text = "
rules:
  - name: workers of billing
    certificates: ['*.workers.example']
    apis: [write]
    namespaces: [billing]
  - {anybody: true, apis: [GetSystemInfo, 'Describe*'], namespaces: ['*']}
";
    let (rules, problems) = AccessRules::read(text);
    assert_eq!(problems, []);
    assert_eq!(rules.rules[0].name.as_str(), "workers of billing");
    assert_eq!(rules.rules[1].apis[1].as_str(), "Describe*");
}

#[test]
fn ambiguous_and_incomplete_rules_are_rejected() {
    for (text, expected) in [
        ("", "1:1: rules is missing"),
        ("rules: [{apis: [read], namespaces: [a]}]", "1:9: rules[0]: the list of callers is missing"),
        ("rules: [{subjects: [a], anybody: true, apis: [read], namespaces: [a]}]", "1:34: rules[0].anybody and the"),
        ("rules: [{subjects: [a], namespaces: [a]}]", "1:9: rules[0].apis is missing"),
        ("rules: [{subjects: [a], apis: [read]}]", "1:9: rules[0].namespaces is missing"),
        (
            "rules: [{subjects: [a], apis: [StartWorkflow], namespaces: [a]}]",
            "1:32: rules[0].apis names \"StartWorkflow\", which is not an API method",
        ),
        (
            "rules: [{subjects: [a], apis: [ListWorkflowExecution], namespaces: [a]}]",
            "did you mean ListWorkflowExecutions?",
        ),
        ("rules: [{roles: [boss], apis: [read], namespaces: [a]}]", "1:18: rules[0].roles takes reader, writer"),
        (
            "rules: [{subject: [a], apis: [read], namespaces: [a]}]",
            "unknown key rules[0].subject; did you mean subjects?",
        ),
    ] {
        let problems = problems(text);
        assert!(problems.iter().any(|problem| problem.contains(expected)), "{text}: {problems:?}");
    }
}
