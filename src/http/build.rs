//! Joins the console's JavaScript modules into one script, so that the console is one file and its build
//! needs no Node.js.
//!
//! Each module becomes a function that runs once, after the modules that it imports, and returns its exports.
//! Two forms are understood, both at the beginning of a line: `import { a, b } from "./file.js";`, and
//! `export` before a `const`, a `function` or a `class`. Any other form, and a circle of imports, fails the
//! build. Indentation and lines that hold only a comment are left out, so no string may span lines.

use std::path::Path;
use std::{env, fs};

const FOLDER: &str = "page";
const ENTRY: &str = "main.js";

fn main() {
    println!("cargo::rerun-if-changed={FOLDER}");
    let mut bundle = Bundle { script: "const modules = {};\n".to_owned(), ..Bundle::default() };
    bundle.add(ENTRY);
    let out = env::var_os("OUT_DIR").expect("Cargo sets OUT_DIR");
    fs::write(Path::new(&out).join("page.js"), bundle.script).expect("OUT_DIR can be written");
}

/// The script so far, and which modules it holds.
#[derive(Default)]
struct Bundle {
    script: String,
    added: Vec<String>,
    /// The chain of modules that wait for their imports.
    importers: Vec<String>,
}

impl Bundle {
    /// Appends the module in `file`, after all that it imports.
    fn add(&mut self, file: &str) {
        let file = file.to_owned();
        if self.added.contains(&file) {
            return;
        }
        assert!(!self.importers.contains(&file), "{file} imports itself through {:?}", self.importers);
        let source = fs::read_to_string(Path::new(FOLDER).join(&file))
            .unwrap_or_else(|error| panic!("{FOLDER}/{file}: {error}"));

        self.importers.push(file.clone());
        let mut body = String::new();
        let mut exports = Vec::new();
        for line in code_lines(&source) {
            if let Some(declaration) = line.strip_prefix("export ") {
                exports.push(declared_name(declaration));
                body += declaration;
            } else {
                body += &self.resolve_import(line);
            }
            body += "\n";
        }
        self.importers.pop();

        let exports = exports.join(", ");
        self.script += &format!("modules[\"{file}\"] = (() => {{\n{body}return {{ {exports} }};\n}})();\n");
        self.added.push(file);
    }

    /// Rewrites the first and the last line of an import, which may be the same, and adds the imported
    /// module.
    fn resolve_import(&mut self, line: &str) -> String {
        let line = match line.strip_prefix("import ") {
            Some(names) if names.starts_with('{') && !names.contains(" as ") => format!("const {names}"),
            Some(_) => panic!("`{line}`: write import {{ a, b }} from \"./file.js\";"),
            None => line.to_owned(),
        };
        let source = line.strip_suffix("\";").and_then(|line| line.split_once("} from \"./"));
        let Some((names, file)) = source else { return line };
        self.add(file);
        format!("{names}}} = modules[\"{file}\"];")
    }
}

/// The lines of `source` that hold code, without their indentation.
fn code_lines(source: &str) -> Vec<&str> {
    let mut lines = Vec::new();
    let mut is_in_comment = false;
    for mut line in source.lines().map(str::trim) {
        if is_in_comment || line.starts_with("/*") {
            let after = line.split_once("*/").map(|(_, code)| code.trim());
            is_in_comment = after.is_none();
            line = after.unwrap_or_default();
        }
        if !line.is_empty() && !line.starts_with("//") {
            lines.push(line);
        }
    }
    lines
}

/// The name that an exported declaration binds. A `let` is refused, since importers would keep its first
/// value.
fn declared_name(declaration: &str) -> &str {
    let keywords = ["const ", "function ", "async function ", "class "];
    let rest = keywords.iter().find_map(|keyword| declaration.strip_prefix(keyword)).unwrap_or_default();
    let name = rest.split([' ', '(']).next().unwrap_or_default();
    let is_name = name.starts_with(char::is_alphabetic);
    assert!(is_name, "`export {declaration}`: export one const, function or class by its name");
    name
}
