// Prints the public functions. `mutate.js NAME` makes one do nothing, in the folder `dist` of the current directory.

import { readFileSync, writeFileSync } from "node:fs";
import ts from "typescript";

const INDEX = "dist/index.d.ts";

type Callable = ts.FunctionDeclaration | ts.ConstructorDeclaration | ts.MethodDeclaration | ts.GetAccessorDeclaration;

/** The function that a statement declares, or the methods of its class, by their names. */
function functionsOf(statement: ts.Node): [string, Callable][] {
  if (ts.isFunctionDeclaration(statement)) return [[`${statement.name?.text}`, statement]];
  if (!ts.isClassDeclaration(statement)) return [];
  return statement.members
    .filter(
      (member) => ts.isConstructorDeclaration(member) || ts.isMethodDeclaration(member) || ts.isGetAccessor(member),
    )
    .filter((member) => !(ts.getCombinedModifierFlags(member) & ts.ModifierFlags.NonPublicAccessibilityModifier))
    .map((member) => [`${statement.name?.text}.${member.name?.getText() ?? "constructor"}`, member]);
}

/** The compiled file of each. Classes count even if only their type is exported, because calls return them. */
function publicFunctions(): Map<string, string> {
  const program = ts.createProgram([INDEX], { module: ts.ModuleKind.NodeNext, noLib: true, types: [] });
  const checker = program.getTypeChecker();
  const index = checker.getSymbolAtLocation(program.getSourceFile(INDEX) as ts.SourceFile) as ts.Symbol;
  const files = new Map<string, string>();
  for (const exported of checker.getExportsOfModule(index)) {
    for (const declaration of checker.getAliasedSymbol(exported).declarations ?? []) {
      const file = declaration.getSourceFile().fileName.replace(/\.d\.ts$/, ".js");
      for (const [name] of functionsOf(declaration)) files.set(name, file);
    }
  }
  return files;
}

function empty(name: string, file: string): void {
  const text = readFileSync(file, "utf8");
  const source = ts.createSourceFile(file, text, ts.ScriptTarget.Latest, true);
  const found = new Map(source.statements.flatMap(functionsOf)).get(name);
  if (found?.body === undefined) throw new Error(`${file} has no function ${name}`);
  // Without that call, any use of the class would throw.
  const body = ts.isConstructorDeclaration(found) && found.parent.heritageClauses ? "{ super(); }" : "{}";
  writeFileSync(file, text.slice(0, found.body.getStart()) + body + text.slice(found.body.end));
}

const name = process.argv[2];
if (name === undefined) console.log([...publicFunctions().keys()].join("\n"));
else if (name !== "") empty(name, publicFunctions().get(name) ?? INDEX);
