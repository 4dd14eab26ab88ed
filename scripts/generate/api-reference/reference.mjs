/** Generates the API reference of a package: its exports, and the types that they use, grouped by task. */
import { join } from 'node:path';
import ts from 'typescript';
import { anchor, cell, code, commentOf, isHidden, isInternal, markdown, partComment, typeText } from './text.mjs';

const contentsFile = 'scripts/generate/api-reference/contents.mjs';
const fullType = ts.TypeFormatFlags.NoTruncation | ts.TypeFormatFlags.UseSingleQuotesForStringLiteralType;
const keepAliases = ts.TypeFormatFlags.UseAliasDefinedOutsideCurrentScope;

export class Reference {
  #top;
  #entries;
  #program;
  #checker;
  /** The page and heading of each described name. */
  #targets = new Map();
  #page = '';
  #problems = new Set();

  constructor(top, entries) {
    this.#top = top;
    this.#entries = entries;
    const { config } = ts.readConfigFile(join(top, 'tsconfig.json'), ts.sys.readFile);
    const { options } = ts.convertCompilerOptionsFromJson(
      { ...config.compilerOptions, incremental: false, tsBuildInfoFile: undefined },
      top,
    );
    this.#program = ts.createProgram({ rootNames: entries.map((e) => join(top, e.file)), options });
    this.#checker = this.#program.getTypeChecker();
  }

  /** Missing comments and mistakes in the table of contents. The list is complete once `pages()` has run. */
  get problems() {
    return [...this.#problems];
  }

  pages() {
    for (const { page, groups } of this.#entries) this.#assignHeadings(page, groups);
    return this.#entries.map((entry) => ({ page: entry.page, text: this.#pageText(entry) }));
  }

  /** Anchors ignore case, so a type named like a function (`ClusterHealth`, `clusterHealth`) gets a longer heading. */
  #assignHeadings(page, groups) {
    const names = Object.values(groups).flat();
    const anchors = new Set(Object.keys(groups).map(anchor));
    for (const name of names) {
      const hasTwin = names.some((other) => other !== name && anchor(other) === anchor(name));
      const heading = hasTwin && /^[A-Z]/.test(name) ? `${name} (type)` : name;
      if (this.#targets.has(name) || anchors.has(anchor(heading)))
        this.#problems.add(`${name} is listed twice, or has the anchor of a group: see ${contentsFile}`);
      anchors.add(anchor(heading));
      this.#targets.set(name, { page, heading });
    }
  }

  #pageText({ name, file, page, groups }) {
    this.#page = page;
    const declarations = this.#collectDeclarations(file);
    const sections = Object.entries(groups);
    const rows = sections.map(
      ([title, names]) => `| [${title}](#${anchor(title)}) | ${names.map((n) => this.#link(n)).join(', ')} |`,
    );
    const blocks = [
      `# The package \`${name}\``,
      'This page is generated from the types and their comments (`npm run docs`). Editors show the same text.',
      ['| Task | Entries |', '|---|---|', ...rows].join('\n'),
    ];
    for (const [title, names] of sections) {
      blocks.push(`## ${title}`);
      for (const called of names) {
        const found = declarations.get(called);
        if (found === undefined) this.#problems.add(`${called} is not part of ${name}: remove it from ${contentsFile}`);
        else blocks.push(`### ${this.#targets.get(called).heading}`, ...this.#entry(called, found));
      }
    }
    return `${blocks.join('\n\n')}\n`;
  }

  /** The declarations of a file's exports, and of the listed types that they use, by name. */
  #collectDeclarations(file) {
    const source = this.#program.getSourceFile(join(this.#top, file));
    const declarations = new Map();
    for (const symbol of this.#checker.getExportsOfModule(source.symbol)) {
      if (!this.#targets.has(symbol.name))
        this.#problems.add(`${symbol.name} is in no group: add it to ${contentsFile}`);
      declarations.set(symbol.name, this.#declared(symbol));
    }
    // The loop also visits the entries that it adds.
    for (const [, { nodes }] of declarations)
      for (const node of nodes.filter((n) => !ts.isSourceFile(n)))
        this.#eachType(node, (symbol) => {
          if (this.#targets.has(symbol.name) && !declarations.has(symbol.name))
            declarations.set(symbol.name, this.#declared(symbol));
        });
    return declarations;
  }

  #isOurs(node) {
    return node.getSourceFile().fileName.startsWith(join(this.#top, 'src/'));
  }

  #link(name) {
    const { page, heading } = this.#targets.get(name);
    return `[\`${name}\`](${page === this.#page ? '' : page}#${anchor(heading)})`;
  }

  /** A symbol's declarations, plus the comment on its export statement as a fallback if they have no comment. */
  #declared(symbol) {
    const target = this.#target(symbol);
    const at = symbol === target ? undefined : symbol.declarations?.[0];
    const atExport = [at, at?.parent, at?.parent?.parent].map(commentOf).find((comment) => comment !== undefined);
    return { nodes: target.declarations ?? [], atExport };
  }

  #target(symbol) {
    return symbol.flags & ts.SymbolFlags.Alias ? this.#checker.getAliasedSymbol(symbol) : symbol;
  }

  /** Calls `found` with each of this project's types that the public part of a declaration uses. */
  #eachType(node, found) {
    const visit = (n) => {
      if (ts.isBlock(n) || (ts.canHaveModifiers(n) && isHidden(n))) return;
      const name = ts.isTypeReferenceNode(n)
        ? n.typeName
        : ts.isExpressionWithTypeArguments(n)
          ? n.expression
          : undefined;
      const symbol = name && this.#checker.getSymbolAtLocation(name);
      const target = symbol && this.#target(symbol);
      const at = target?.declarations?.[0];
      // A global type that the project only augments, such as Buffer, is not ours.
      if (at && !ts.isTypeParameterDeclaration(at) && target.declarations.every((d) => this.#isOurs(d))) found(target);
      ts.forEachChild(n, visit);
    };
    visit(node);
  }

  /** The comment of a declaration, as paragraphs. */
  #say(node, what, otherwise) {
    const comment = commentOf(node) ?? otherwise;
    if (comment === undefined || comment === '') this.#problems.add(`${what} has no comment`);
    return markdown(comment ?? '');
  }

  /** Links to the described types that declarations use, except the ubiquitous `Client` and `Bytes`. */
  #see(nodes, called) {
    const seen = new Set();
    for (const node of [nodes].flat())
      this.#eachType(node, (symbol) => {
        // The generated protobuf messages share names such as `Event` with the client's own types.
        if (!symbol.declarations[0].getSourceFile().fileName.includes('/gen/')) seen.add(symbol.name);
      });
    for (const name of [called, 'Client', 'Bytes']) seen.delete(name);
    const links = [...seen].filter((name) => this.#targets.has(name)).map((name) => this.#link(name));
    return links.length === 0 ? [] : [`See ${links.join(', ')}.`];
  }

  /** The Markdown blocks below an entry's heading. */
  #entry(called, { nodes, atExport }) {
    const node = nodes.find((n) => !ts.isTypeAliasDeclaration(n)) ?? nodes[0];
    if (ts.isSourceFile(node)) return this.#say(node, called, atExport);
    const about = this.#say(ts.isVariableDeclaration(node) ? node.parent.parent : node, called, atExport);
    if (ts.isFunctionDeclaration(node))
      return [code(this.#signature(called, node)), ...about, ...this.#see(node, called)];
    if (ts.isClassDeclaration(node)) return [...about, ...this.#baseClass(node), ...this.#members(called, node)];
    if (ts.isVariableDeclaration(node)) return [...about, ...this.#object(called, node)];
    if (ts.isInterfaceDeclaration(node) || ts.isTypeLiteralNode(node.type))
      return [...about, ...this.#fields(called, node)];
    const { type } = node;
    if (ts.isUnionTypeNode(type) && type.types.some((each) => partComment(type, each) !== undefined)) {
      const rows = type.types.map((each) => {
        const comment = partComment(type, each);
        if (comment === undefined) this.#problems.add(`${called} ${each.getText()} has no comment`);
        return `| \`${each.getText().slice(1, -1)}\` | ${cell(comment ?? '')} |`;
      });
      return [...about, ['| Value | Meaning |', '|---|---|', ...rows].join('\n')];
    }
    return [...this.#aliasDefinition(called, node), ...about, ...this.#see(node, called)];
  }

  /**
   * The definition of a type alias. Omitted if it is computed from internal types, since it would tell a reader
   * nothing; the alias's comment then has to describe it.
   */
  #aliasDefinition(called, node) {
    let isInternalType = ts.isConditionalTypeNode(node.type);
    this.#eachType(node.type, ({ name }) => (isInternalType ||= !this.#targets.has(name)));
    if (isInternalType) return [];
    const definition = ts.isIndexedAccessTypeNode(node.type)
      ? this.#checker.typeToString(
          this.#checker.getTypeAtLocation(node),
          node,
          fullType | ts.TypeFormatFlags.InTypeAlias,
        )
      : typeText(node.type);
    return [code(`type ${called}${typeParameters(node)} = ${definition}`)];
  }

  /** Internal base classes are not named: their members are listed with the subclass. */
  #baseClass(node) {
    const name = node.heritageClauses
      ?.find((c) => c.token === ts.SyntaxKind.ExtendsKeyword)
      ?.types[0].expression.getText();
    if (name === 'Error') return ['Extends `Error`.'];
    return this.#targets.has(name) ? [`Extends ${this.#link(name)}.`] : [];
  }

  #members(called, node) {
    const make = node.members.find((m) => ts.isConstructorDeclaration(m) && !isHidden(m));
    const isError =
      this.#checker.getPropertyOfType(this.#checker.getDeclaredTypeOfSymbol(node.symbol), 'stack') !== undefined;
    const text =
      make === undefined || isError
        ? []
        : [
            code(`new ${this.#signature(called, make)}`),
            ...markdown(commentOf(make) ?? ''),
            ...this.#see(make, called),
          ];
    const own = this.#checker
      .getPropertiesOfType(this.#checker.getDeclaredTypeOfSymbol(node.symbol))
      .flatMap((p) => p.declarations ?? []);
    const made = node.members.filter(
      (m) => ts.getCombinedModifierFlags(m) & ts.ModifierFlags.Static && m.name !== undefined,
    );
    const byName = new Map();
    for (const member of [...made, ...own]) {
      if (!this.#isOurs(member) || isHidden(member) || ts.isComputedPropertyName(member.name)) continue;
      const name = member.name.getText();
      if (ts.isSetAccessor(member) || (isError && name === 'name')) continue;
      // The implementation of an overloaded method cannot be called with its own signature.
      if (byName.has(name) && member.body !== undefined) continue;
      byName.set(name, [...(byName.get(name) ?? []), member]);
    }
    for (const [name, overloads] of byName) {
      text.push(`#### ${called}.${name}`);
      for (const member of overloads) {
        const isStatic = made.includes(member);
        const line = ts.isMethodDeclaration(member)
          ? this.#signature(name, member)
          : `${name}: ${this.#typeOf(member)}`;
        text.push(code(isStatic ? `static ${line}` : line), ...this.#say(member, `${called}.${name}`));
      }
      text.push(...this.#see(overloads, called));
    }
    return text;
  }

  /** Documents an exported object whose properties are functions, numbers or statuses. */
  #object(called, node) {
    let value = node.initializer;
    while (value && (ts.isAsExpression(value) || ts.isSatisfiesExpression(value))) value = value.expression;
    const parts = value && ts.isObjectLiteralExpression(value) ? value.properties : [];
    const first = parts[0]?.initializer;
    if (first && ts.isNumericLiteral(first))
      return [parts.map((p) => `\`${p.name.getText()}\` ${p.initializer.getText()}`).join(', ')];
    if (first && ts.isCallExpression(first)) {
      const rows = parts.map((p) => {
        const [status, message] = p.initializer.arguments;
        const name = p.name.getText();
        return `| \`${name}\` | ${status.getText().replace('Code.', '')} | ${cell(message.text)} | ${this.#line(p, `${called}.${name}`)} |`;
      });
      return [['| Reason | Code | Message | What to do |', '|---|---|---|---|', ...rows].join('\n')];
    }
    return parts.flatMap((p) => {
      const name = `${called}.${p.name.getText()}`;
      return [
        `#### ${name}`,
        code(this.#signature(name, p.initializer ?? p)),
        ...this.#say(p, name),
        ...this.#see(p, called),
      ];
    });
  }

  /** A table of a type's fields, including the inherited ones. */
  #fields(called, node) {
    const members = this.#checker
      .getPropertiesOfType(this.#checker.getDeclaredTypeOfSymbol(node.symbol))
      .map((p) => p.declarations[0])
      .filter((m) => this.#isOurs(m) && !ts.isComputedPropertyName(m.name) && !isInternal(m));
    const rows = members.map((m) => {
      const name = m.name.getText();
      const type = ts.isMethodSignature(m) ? this.#signature(name, m) : typeText(m.type);
      return `| \`${name}${m.questionToken ? '?' : ''}\` | ${cell(`\`${type}\``)} | ${this.#line(m, `${called}.${name}`)} |`;
    });
    if (rows.length === 0) return [];
    return [['| Name | Type | Description |', '|---|---|---|', ...rows].join('\n'), ...this.#see(members, called)];
  }

  /** The comment of a field, as one table cell. */
  #line(node, what) {
    return cell(this.#say(node, what).join(' '));
  }

  #signature(name, node) {
    const parameters = node.parameters.map((p) => {
      const optional = p.questionToken !== undefined || p.initializer !== undefined ? '?' : '';
      return `${p.dotDotDotToken ? '...' : ''}${p.name.getText()}${optional}: ${this.#typeOf(p)}`;
    });
    return `${name}${typeParameters(node)}(${parameters.join(', ')})${node.type === undefined ? '' : `: ${this.#typeOf(node)}`}`;
  }

  /** The type as written, or as inferred. References to the type of another declaration are resolved. */
  #typeOf(node) {
    const { type } = node;
    if (type?.typeName?.getText() === 'ReturnType') {
      const [signature] = this.#checker.getTypeFromTypeNode(type.typeArguments[0]).getCallSignatures();
      return this.#typeOf(signature.declaration);
    }
    if (type !== undefined && !ts.isIndexedAccessTypeNode(type)) return typeText(type);
    return this.#checker.typeToString(this.#checker.getTypeAtLocation(type ?? node), undefined, fullType | keepAliases);
  }
}

function typeParameters(node) {
  return node.typeParameters === undefined ? '' : `<${node.typeParameters.map((t) => t.getText()).join(', ')}>`;
}
