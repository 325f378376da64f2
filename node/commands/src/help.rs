//! The lists of commands in the help: in groups, and with a line for each alias.

use std::fmt::Write as _;

use clap::Command;
use clap::builder::StyledStr;

const WIDTH_MAX: usize = 100;

/// The heading and the commands of each group, for `reckon` and `kubectl reckon`.
const GROUPS: [(&str, &str); 10] = [
    ("Start here", "append read read-all follow status console context"),
    ("Kubernetes", "logs port-forward plan approve"),
    ("Query events", "event cause count any has-events aggregate check-expression"),
    ("Streams and schemas", "stream streams version-at watch snapshot schema link"),
    ("Subscriptions", "subscription consume sink"),
    ("Copy and remove data", "backup restore standby export import scavenge retention archive"),
    ("Security", "token security key erase"),
    ("Observe a store", "health check watch-status memory discover log-level"),
    (
        "Members and recovery",
        "members transfer-leader checkpoint raise-feature-level fence recover aside",
    ),
    ("Proxies and tools", "sidecar gateway stores bench completions"),
];

/// Changes only the help. Clap itself has one list for all commands.
pub fn group_commands(program: Command) -> Command {
    let mut lists = String::new();
    for (heading, names) in GROUPS {
        let commands = names.split(' ').filter_map(|name| program.find_subcommand(name));
        let rows: Vec<_> = commands.filter(|it| !it.is_hide_set()).map(row).collect();
        if !rows.is_empty() {
            lists += &render_group(&program, heading, rows);
        }
    }
    with_lists(program, &lists).mut_subcommands(list_aliases)
}

fn list_aliases(parent: Command) -> Command {
    let mut aliases = Vec::new();
    for command in parent.get_subcommands() {
        let about = format!("Same as `{}`", command.get_name());
        let names = command.get_visible_aliases();
        aliases.extend(names.map(|name| Command::new(name.to_owned()).about(&about)));
    }
    if aliases.is_empty() {
        return parent;
    }
    let commands = render_rows(parent.get_subcommands().map(|it| row(it).alias(None)).collect());
    let lists = format!("{}{}", commands.ansi(), render_group(&parent, "Aliases", aliases));
    with_lists(parent, &lists)
}

fn row(command: &Command) -> Command {
    Command::new(command.get_name().to_owned())
        .about(command.get_about().cloned().unwrap_or_default())
        .visible_aliases(command.get_visible_aliases().map(str::to_owned))
}

fn render_group(parent: &Command, heading: &str, rows: Vec<Command>) -> String {
    let style = parent.get_styles().get_header();
    format!("\n {style}{heading}{style:#}\n{}", render_rows(rows).ansi())
}

fn render_rows(rows: Vec<Command>) -> StyledStr {
    let list = Command::new("list").subcommands(rows).disable_help_subcommand(true);
    list.max_term_width(WIDTH_MAX).help_template("{subcommands}").render_help()
}

fn with_lists(command: Command, lists: &str) -> Command {
    let style = command.get_styles().get_header();
    let mut template = "{about-with-newline}\n{usage-heading} {usage}\n".to_owned();
    let arguments = command.get_positionals().next().map(|_| ("Arguments", "{positionals}\n"));
    let sections = [Some(("Commands", lists)), arguments, Some(("Options", "{options}"))];
    for (heading, text) in sections.into_iter().flatten() {
        let _ = write!(template, "\n{style}{heading}:{style:#}\n{text}");
    }
    command.help_template(template + "{after-help}")
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory as _;

    use super::*;
    use crate::command_line::Args;

    #[test]
    fn every_command_is_listed_once() {
        for program in [
            Args::command(),
            #[cfg(feature = "kubectl")]
            crate::kubectl::Plugin::command(),
        ] {
            let help = group_commands(program.clone()).render_help().to_string();
            for name in program.get_subcommands().map(Command::get_name) {
                assert_eq!(help.matches(&format!("\n  {name}  ")).count(), 1, "{name}: {help}");
            }
        }
    }

    #[test]
    fn earlier_verbs_are_listed_aliases() {
        let mut program = group_commands(Args::command());
        for (noun, alias, verb) in [
            ("stream", "show", "get"),
            ("cause", "show", "get"),
            ("key", "show", "get"),
            ("key", "remove-rule", "delete-rule"),
            ("retention", "show", "get"),
            ("retention", "clear", "delete"),
            ("snapshot", "save", "create"),
            ("snapshot", "load", "get"),
            ("schema", "register", "create"),
            ("schema", "unregister", "delete"),
        ] {
            let noun = program.find_subcommand_mut(noun).unwrap();
            assert_eq!(noun.find_subcommand(alias).unwrap().get_name(), verb);
            assert!(noun.render_help().to_string().contains(&format!("\n  {alias}  ")), "{alias}");
        }
    }
}
