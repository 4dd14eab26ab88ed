// Lists a build's public types as lines of text, for comparing releases. Adding an export, member or option only adds
// lines, and never changes an existing line.
import { join } from 'node:path';
import ts from 'typescript';

const entryPoints = {
  tsetcd: 'client/index.d.ts',
  'tsetcd/server': 'server/embed.d.ts',
  'tsetcd/testing': 'testing/index.d.ts',
};
/** The nesting limit for listed types. It is deep enough to reach the options of a class's method. */
const depthMax = 3;

export function listExportedTypes(dir) {
  const root = join(dir, 'dist/types');
  const program = ts.createProgram(
    Object.values(entryPoints).map((file) => join(root, file)),
    {
      strict: true,
      module: ts.ModuleKind.NodeNext,
      target: ts.ScriptTarget.ESNext,
      types: ['node'],
      typeRoots: [join(dir, 'node_modules/@types')],
    },
  );
  const checker = program.getTypeChecker();
  const isOurs = (symbol) => symbol?.declarations?.[0]?.getSourceFile().fileName.startsWith(root) === true;
  const lines = [];

  /**
   * Formats a type as text. The names of tsetcd's object types are omitted, since compatibility depends only on their
   * members.
   */
  function format(type) {
    if (type.isUnion()) return [...new Set(type.types.map(format))].sort().join(' | ');
    if (
      isOurs(type.symbol) ||
      isOurs(type.aliasSymbol) ||
      type.isIntersection() ||
      type.objectFlags & ts.ObjectFlags.Mapped
    )
      return 'object';
    if (type.objectFlags & ts.ObjectFlags.Reference)
      return `${type.symbol?.name ?? 'tuple'}<${checker.getTypeArguments(type).map(format).join(', ')}>`;
    return checker.typeToString(type);
  }

  function visit(path, given, depth) {
    lines.push(`${path}: ${format(given)}`);
    if (depth === depthMax) return;
    const type = checker.getNonNullableType(checker.getAwaitedType(given) ?? given);
    for (const member of checker.getPropertiesOfType(type))
      if (isOurs(member) && !member.name.startsWith('#'))
        visit(`${path}.${member.name.replace(/@\d+$/, '')}`, checker.getTypeOfSymbol(member), depth + 1);
    for (const signature of [...type.getCallSignatures(), ...type.getConstructSignatures()]) {
      lines.push(`${path}: needs ${signature.minArgumentCount} arguments`);
      for (const [i, parameter] of signature.parameters.entries())
        visit(`${path}(${i + 1})`, checker.getTypeOfSymbol(parameter), depth + 1);
      visit(`${path}()`, signature.getReturnType(), depth + 1);
    }
  }

  for (const [name, file] of Object.entries(entryPoints)) {
    const source = program.getSourceFile(join(root, file));
    for (const exported of source === undefined
      ? []
      : checker.getExportsOfModule(checker.getSymbolAtLocation(source))) {
      const symbol = exported.flags & ts.SymbolFlags.Alias ? checker.getAliasedSymbol(exported) : exported;
      const isTypeOnly = exported.declarations.some(ts.isTypeOnlyImportOrExportDeclaration);
      if (symbol.flags & ts.SymbolFlags.Value && !isTypeOnly)
        visit(`${name} ${exported.name}`, checker.getTypeOfSymbol(symbol), 0);
      if (symbol.flags & ts.SymbolFlags.Type)
        visit(`${name} type ${exported.name}`, checker.getDeclaredTypeOfSymbol(symbol), 0);
    }
  }
  return lines;
}
