//! The sections of `docs/settings.md`, from the types into which a node deserialises its config file.
//!
//! A field whose type is a struct is a section, and any other field is a setting. The default of a setting
//! comes from its type, its `serde` attributes or the `impl Default` of its section. If other code applies
//! the default, the doc comment ends with `Default: …`.

use std::collections::BTreeMap;

use anyhow::{Context, Result, bail, ensure};
use syn::punctuated::Punctuated;
use syn::{
    Attribute, Expr, Field, GenericArgument, ImplItem, Item, ItemEnum, ItemStruct, Meta, PathArguments, Stmt,
    Token, Type,
};

use super::constant::{evaluate, size};
use super::markdown::{Block, code_list, one_line, table};
use super::source::{Source, doc, path, string};

const FOLDER: &str = "crates/server/node/src/config";

/// Options of `serde` that leave the keys as the fields name them. Any other could make the page wrong.
const KNOWN_OPTIONS: [&str; 3] = ["default", "deny_unknown_fields", "deserialize_with"];

const NONE: &str = "none";

pub(super) fn blocks() -> Result<Vec<Block>> {
    Ok(vec![Block { name: "settings".into(), text: sections(&Source::read_folder(FOLDER)?)? }])
}

/// Returns the Markdown of all sections, beginning with the fields of the struct `Config`.
fn sections(sources: &[Source]) -> Result<String> {
    let mut page = Page { sources, text: String::new(), first_use: BTreeMap::new() };
    let (source, config) =
        page.structure("Config").with_context(|| format!("{FOLDER}: Config is missing"))?;
    page.write_fields(source, config, "")?;
    Ok(page.text)
}

/// The text that is being written, and the files in which types are looked up.
struct Page<'a> {
    sources: &'a [Source],
    text: String,
    /// For each struct, the section that lists its settings.
    first_use: BTreeMap<String, String>,
}

impl<'a> Page<'a> {
    /// Writes the table of a struct's settings, then its sections. `prefix` is the struct's own key with a
    /// dot.
    fn write_fields(&mut self, source: &Source, owner: &ItemStruct, prefix: &str) -> Result<()> {
        serde_options(&owner.attrs).with_context(|| source.at(&owner.ident))?;

        let mut rows = Vec::new();
        let mut values = String::new();
        let mut sections = Vec::new();
        for field in &owner.fields {
            let key = format!("{prefix}{}", name(field));
            serde_options(&field.attrs).with_context(|| source.at(&key))?;
            let comment = doc(&field.attrs);
            ensure!(!comment.is_empty(), source.at(format!("{key} has no doc comment")));

            let (wrapper, inner) = type_names(&field.ty);
            if let Some(section) = self.structure(&inner) {
                // A map is a section for each name that the user chooses.
                let key = if wrapper == "BTreeMap" { format!("{key}.NAME") } else { key };
                sections.push((key, comment, section));
            } else {
                rows.push(self.row(source, owner, field).with_context(|| source.at(&key))?);
                values += &self.enumeration(&inner).map(explained_values).unwrap_or_default();
            }
        }

        if !rows.is_empty() {
            self.text += &format!("\n{}", table(["setting", "type", "default", "meaning"], &rows));
        }
        if !values.is_empty() {
            self.text += &format!("\n{values}");
        }

        // A struct that several sections share is listed only in the first.
        for (key, comment, (source, section)) in sections {
            self.text += &format!("\n## `[{key}]`\n\n{comment}\n");
            if let Some(first) = self.first_use.get(&section.ident.to_string()) {
                self.text += &format!("\nThe keys are those of `[{first}]`.\n");
            } else {
                self.first_use.insert(section.ident.to_string(), key.clone());
                self.write_fields(source, section, &format!("{key}."))?;
            }
        }
        Ok(())
    }

    /// Returns name, type, default and meaning of one setting of the struct `owner`.
    fn row(&self, source: &Source, owner: &ItemStruct, field: &Field) -> Result<[String; 4]> {
        let comment = one_line(&doc(&field.attrs));
        let (meaning, default) = match comment.split_once(" Default: ") {
            Some((meaning, default)) => (meaning, default.trim_end_matches('.').to_owned()),
            None => (comment.as_str(), self.default(source, owner, field)?),
        };
        Ok([code_list([name(field)]), self.shown_type(field)?, default, meaning.to_owned()])
    }

    /// Returns the type of a setting in the words of the manual, or the values of an enum.
    fn shown_type(&self, field: &Field) -> Result<String> {
        let (wrapper, inner) = type_names(&field.ty);
        let shown = match (wrapper.as_str(), inner.as_str()) {
            ("Vec" | "BTreeSet", _) => "list",
            ("BTreeMap", "String") => "table",
            ("" | "Option", "String" | "Adapter") => "text",
            ("" | "Option", "PathBuf") => "path",
            ("" | "Option", "bool") => "boolean",
            ("" | "Option", "u64" | "f64") => "number",
            ("" | "Option", "Span") => "duration",
            ("" | "Option", "Size") => "size",
            ("" | "Option", "Secret") => "secret",
            _ => {
                let choice = self
                    .enumeration(&inner)
                    .with_context(|| format!("the type {inner} is not understood"))?;
                return Ok(code_list(choice.variants.iter().map(|variant| spelled(&variant.ident))));
            }
        };
        Ok(shown.to_owned())
    }

    /// Returns the value that `serde` gives a setting that the file lacks.
    fn default(&self, source: &Source, owner: &ItemStruct, field: &Field) -> Result<String> {
        // With `#[serde(default)]` on the struct, every missing setting comes from its `impl Default`.
        if has_serde_default(&owner.attrs)? {
            let value = field_of_default(source, owner, field).context("`impl Default` does not set it")?;
            return shown_value(source, value);
        }

        let (wrapper, inner) = type_names(&field.ty);
        match (wrapper.as_str(), inner.as_str()) {
            ("Option", _) => Ok(NONE.into()),
            _ if !has_serde_default(&field.attrs)? => Ok("required".into()),
            ("Vec", _) | ("", "String") => Ok(NONE.into()),
            ("", "bool") => Ok("`false`".into()),
            _ => {
                // Only an enum with a variant `#[default]` is understood.
                let mut variants = self.enumeration(&inner).into_iter().flat_map(|choice| &choice.variants);
                let is_default = |attribute: &Attribute| attribute.path().is_ident("default");
                let variant = variants.find(|variant| variant.attrs.iter().any(is_default));
                Ok(code_list([spelled(&variant.context("its default is not understood")?.ident)]))
            }
        }
    }

    /// Finds a struct with named fields. A tuple struct, such as `Size`, is a single value.
    fn structure(&self, name: &str) -> Option<(&'a Source, &'a ItemStruct)> {
        for source in self.sources {
            for item in &source.items {
                if let Item::Struct(found) = item
                    && found.ident == name
                    && matches!(found.fields, syn::Fields::Named(_))
                {
                    return Some((source, found));
                }
            }
        }
        None
    }

    /// Finds an enum that is a choice of words.
    fn enumeration(&self, name: &str) -> Option<&'a ItemEnum> {
        let found = self.sources.iter().find_map(|source| source.enumeration(name))?;
        found.variants.iter().all(|variant| variant.fields.is_empty()).then_some(found)
    }
}

fn name(field: &Field) -> String {
    field.ident.as_ref().map(ToString::to_string).unwrap_or_default()
}

/// Returns a variant as the config file spells it.
fn spelled(variant: &impl ToString) -> String {
    variant.to_string().to_lowercase()
}

/// Returns a list item for each variant that has a doc comment.
fn explained_values(choice: &ItemEnum) -> String {
    let mut list = String::new();
    for variant in &choice.variants {
        let comment = one_line(&doc(&variant.attrs));
        if !comment.is_empty() {
            list += &format!("* `{}`: {comment}\n", spelled(&variant.ident));
        }
    }
    list
}

/// Returns the names of a type's wrapper and of its content: `("Option", "String")`, or `("", "bool")`.
fn type_names(field_type: &Type) -> (String, String) {
    let Type::Path(named) = field_type else { return Default::default() };
    let Some(last) = named.path.segments.last() else { return Default::default() };
    if let PathArguments::AngleBracketed(generics) = &last.arguments
        && let Some(GenericArgument::Type(inner)) = generics.args.last()
    {
        return (last.ident.to_string(), type_names(inner).1);
    }
    (String::new(), last.ident.to_string())
}

/// Returns the options in `#[serde(…)]`. Fails for one that is not in [`KNOWN_OPTIONS`].
fn serde_options(attributes: &[Attribute]) -> Result<Vec<Meta>> {
    let mut options = Vec::new();
    for attribute in attributes.iter().filter(|attribute| attribute.path().is_ident("serde")) {
        options.extend(attribute.parse_args_with(Punctuated::<Meta, Token![,]>::parse_terminated)?);
    }
    for option in &options {
        let is_known = KNOWN_OPTIONS.iter().any(|known| option.path().is_ident(known));
        ensure!(is_known, "only these options of serde are understood: {KNOWN_OPTIONS:?}");
    }
    Ok(options)
}

/// Whether there is a plain `#[serde(default)]`. Fails for `default = "function"`, whose value cannot be read
/// here.
fn has_serde_default(attributes: &[Attribute]) -> Result<bool> {
    match serde_options(attributes)?.iter().find(|option| option.path().is_ident("default")) {
        None => Ok(false),
        Some(Meta::Path(_)) => Ok(true),
        Some(_) => bail!("a function makes its default; end the doc comment with `Default: …`"),
    }
}

/// Returns the expression that `impl Default` of the struct has for a field.
fn field_of_default<'a>(source: &'a Source, owner: &ItemStruct, field: &Field) -> Option<&'a Expr> {
    for item in &source.items {
        if let Item::Impl(block) = item
            && owner.ident == type_names(&block.self_ty).1
            && let [ImplItem::Fn(function)] = block.items.as_slice()
            && function.sig.ident == "default"
            && let Some(Stmt::Expr(Expr::Struct(literal), None)) = function.block.stmts.last()
        {
            let is_field =
                |member: &syn::Member| matches!(member, syn::Member::Named(set) if *set == name(field));
            return literal.fields.iter().find(|set| is_field(&set.member)).map(|set| &set.expr);
        }
    }
    None
}

/// Returns a default as it would be written in the config file.
fn shown_value(source: &Source, value: &Expr) -> Result<String> {
    let written = match (value, path(value).as_slice()) {
        (_, [name]) if name == "None" => return Ok(NONE.into()),
        (Expr::Lit(syn::ExprLit { lit: syn::Lit::Bool(flag), .. }), _) => flag.value.to_string(),
        // `Mode::Off`
        (_, [owner, variant]) if source.enumeration(owner).is_some() => spelled(variant),
        (Expr::Call(call), _)
            if matches!(path(&call.func).join("::").as_str(), "Vec::new" | "BTreeSet::new") =>
        {
            return Ok(NONE.into());
        }
        (Expr::Call(call), _) if path(&call.func) == ["Size"] && call.args.len() == 1 => {
            let (number, unit) = size(evaluate(source, &call.args[0])?);
            format!("{number}{unit}")
        }
        // `"text".into()`
        (Expr::MethodCall(call), _) if call.method == "into" => {
            string(&call.receiver).context("its default is not understood")?
        }
        _ => evaluate(source, value)?.to_string(),
    };
    Ok(code_list([written]))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the page for a config file whose only sections, `[logs.NAME]`, have the struct `Log` of this
    /// source text.
    fn text_of(section: &str) -> Result<String> {
        let code = format!(
            "struct Config {{
                /// The logs.
                logs: BTreeMap<String, Log>,
            }}
            enum Mode {{ Off, #[default] On }}
            {section}"
        );
        sections(&[Source::parse("mod.rs", &code)?])
    }

    #[test]
    fn defaults_come_from_types() {
        let section = "struct Log {
            /// Id.
            id: u64,
            /// Name. Default: the id.
            name: Option<String>,
            /// Mode.
            #[serde(default)]
            mode: Mode,
        }";
        let expected = "\n## `[logs.NAME]`\n\nThe logs.\n\n| setting | type | default | meaning |\n|---|---|---|---|\n\
            | `id` | number | required | Id. |\n\
            | `name` | text | the id | Name. |\n\
            | `mode` | `off`, `on` | `on` | Mode. |\n";
        assert_eq!(text_of(section).unwrap(), expected);
    }

    #[test]
    fn default_comes_from_impl() {
        let section = "#[serde(default)] struct Log {
            /// Segment.
            segment: Size,
        }
        impl Default for Log { fn default() -> Self { Self { segment: Size(64 << 20) } } }";
        assert!(text_of(section).unwrap().ends_with("| `segment` | size | `64MiB` | Segment. |\n"));
    }

    /// The fields lack a doc comment, have an unknown type, are renamed, and take their default from a
    /// function.
    #[test]
    fn unreadable_setting_is_named() {
        for field in [
            "id: u64",
            "/// Id.\nid: Unknown",
            "/// Id.\n#[serde(rename = \"other\")] id: u64",
            "/// Id.\n#[serde(default = \"one\")] id: u64",
        ] {
            let error = text_of(&format!("struct Log {{ {field} }}")).unwrap_err().to_string();
            assert!(error.starts_with("mod.rs: logs.NAME.id"), "{error}");
        }
    }
}
