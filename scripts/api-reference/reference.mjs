/** The reference of a package: what its entries export, and the types that these name, each with its comment. */
import { join } from 'node:path';
import ts from 'typescript';
import { cell, code, commentOf, isHidden, isInternal, markdown, partComment, typeText } from './text.mjs';

const kinds = ['Functions', 'Classes', 'Values', 'Types'];

export class Reference {
  #top;
  #entries;
  #program;
  #checker;
  /** Name → page that describes it. */
  #pageOf = new Map();
  #page = '';
  #missing = new Set();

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

  /** What has no sentence, such as `Client.get`; complete after `pages`. */
  get missing() {
    return [...this.#missing];
  }

  pages() {
    return this.#entries.map(({ name, file, page }) => ({ page, text: this.#pageText(name, file, page) }));
  }

  #pageText(name, file, page) {
    this.#page = page;
    const source = this.#program.getSourceFile(join(this.#top, file));
    const named = new Map();
    const add = (called, found) => {
      if (this.#pageOf.has(called) || !found.nodes.some((n) => this.#isOurs(n))) return;
      this.#pageOf.set(called, page);
      named.set(called, found);
    };
    for (const symbol of this.#checker.getExportsOfModule(source.symbol)) add(symbol.name, this.#declared(symbol));
    // Types that an exported one names are described as well, though they cannot be imported. The map grows meanwhile.
    for (const [, { nodes }] of named)
      for (const node of nodes) this.#eachType(node, (symbol) => add(symbol.name, this.#declared(symbol)));
    const parts = [...named]
      .map(([called, found]) => this.#entry(called, found))
      .sort((a, b) => (a.called < b.called ? -1 : 1));
    const groups = kinds
      .map((kind) => ({ kind, list: parts.filter((p) => p.kind === kind) }))
      .filter(({ list }) => list.length > 0);
    const blocks = [
      `# The package \`${name}\``,
      'This page is made from the types and their comments (`npm run docs`). Editors show the same text.',
      ...groups.map(({ kind, list }) => `**${kind}:** ${list.map((p) => this.#link(p.called)).join(', ')}`),
      ...groups.flatMap(({ list }) => list.flatMap((p) => [`## ${p.called}`, ...p.text])),
    ];
    return `${blocks.join('\n\n')}\n`;
  }

  #isOurs(node) {
    return node.getSourceFile().fileName.startsWith(join(this.#top, 'src/'));
  }

  #link(name) {
    const page = this.#pageOf.get(name);
    return `[\`${name}\`](${page === this.#page ? '' : page}#${name.toLowerCase()})`;
  }

  /** The declarations behind a name, and the comment at its export, which serves where they have none. */
  #declared(symbol) {
    const target = this.#target(symbol);
    const at = symbol === target ? undefined : symbol.declarations?.[0];
    const atExport = [at, at?.parent, at?.parent?.parent].map(commentOf).find((comment) => comment !== undefined);
    return { nodes: target.declarations ?? [], atExport };
  }

  #target(symbol) {
    return symbol.flags & ts.SymbolFlags.Alias ? this.#checker.getAliasedSymbol(symbol) : symbol;
  }

  /** Calls `found` with each type of the client or the server that a declaration names where users see it. */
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
      if (at && !ts.isTypeParameterDeclaration(at) && !isInternal(at) && this.#isFace(at)) found(target);
      ts.forEachChild(n, visit);
    };
    visit(node);
  }

  /** Exported names are known by then; of others, types that say something by themselves. */
  #isFace(node) {
    const isType = ts.isInterfaceDeclaration(node) || ts.isTypeAliasDeclaration(node);
    return this.#pageOf.has(node.name?.text) || (isType && /\/src\/client\//.test(node.getSourceFile().fileName));
  }

  /** The sentence that belongs to a declaration, as paragraphs. */
  #say(node, what, otherwise) {
    const comment = commentOf(node) ?? otherwise;
    if (comment === undefined || comment === '') this.#missing.add(what);
    return markdown(comment ?? '');
  }

  /** Links to the types that a declaration names. Clients and keys are everywhere and left out. */
  #see(node, called) {
    const seen = new Set();
    this.#eachType(node, ({ name }) => seen.add(name));
    for (const name of [called, 'Client', 'Bytes']) seen.delete(name);
    const links = [...seen].filter((name) => this.#pageOf.has(name)).map((name) => this.#link(name));
    return links.length === 0 ? [] : [`See ${links.join(', ')}.`];
  }

  #entry(called, { nodes, atExport }) {
    const node = nodes.find((n) => !ts.isTypeAliasDeclaration(n)) ?? nodes[0];
    const part = (kind, ...text) => ({ called, kind, text });
    if (ts.isSourceFile(node)) return part('Values', ...markdown(atExport ?? ''));
    const about = this.#say(ts.isVariableDeclaration(node) ? node.parent.parent : node, called, atExport);
    if (ts.isFunctionDeclaration(node))
      return part('Functions', code(this.#signature(called, node)), ...about, ...this.#see(node, called));
    if (ts.isClassDeclaration(node))
      return part('Classes', ...about, ...heritage(node), ...this.#members(called, node));
    if (ts.isVariableDeclaration(node)) return part('Values', ...about, ...this.#object(called, node));
    if (ts.isInterfaceDeclaration(node))
      return part(
        'Types',
        ...about,
        ...heritage(node),
        ...this.#fields(called, node.members),
        ...this.#see(node, called),
      );
    const { type } = node;
    if (ts.isTypeLiteralNode(type))
      return part('Types', ...about, ...this.#fields(called, type.members), ...this.#see(node, called));
    if (ts.isUnionTypeNode(type) && type.types.some((each) => partComment(type, each) !== undefined)) {
      const rows = type.types.map((each) => {
        const comment = partComment(type, each);
        if (comment === undefined) this.#missing.add(`${called} ${each.getText()}`);
        return `| \`${each.getText().slice(1, -1)}\` | ${cell(comment ?? '')} |`;
      });
      return part('Types', ...about, ['| value | |', '|---|---|', ...rows].join('\n'));
    }
    return part('Types', code(`type ${called} = ${typeText(type)}`), ...about, ...this.#see(node, called));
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
      .map((p) => p.declarations?.[0]);
    const made = node.members.filter(
      (m) => ts.getCombinedModifierFlags(m) & ts.ModifierFlags.Static && m.name !== undefined,
    );
    for (const member of [...made, ...own]) {
      if (!member || !this.#isOurs(member) || isHidden(member) || ts.isComputedPropertyName(member.name)) continue;
      const name = member.name.getText();
      if (isError && name === 'name') continue;
      const line = ts.isMethodDeclaration(member) ? this.#signature(name, member) : `${name}: ${this.#typeOf(member)}`;
      text.push(
        `### ${called}.${name}`,
        code(line),
        ...this.#say(member, `${called}.${name}`),
        ...this.#see(member, called),
      );
    }
    return text;
  }

  /** An object of functions, numbers or statuses. */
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
      return [['| reason | code | message | what to do |', '|---|---|---|---|', ...rows].join('\n')];
    }
    return parts.flatMap((p) => {
      const name = `${called}.${p.name.getText()}`;
      return [
        `### ${name}`,
        code(this.#signature(name, p.initializer ?? p)),
        ...this.#say(p, name),
        ...this.#see(p, called),
      ];
    });
  }

  #fields(called, members) {
    const rows = members
      .filter((m) => m.name !== undefined && !ts.isComputedPropertyName(m.name) && !isInternal(m))
      .map((m) => {
        const name = m.name.getText();
        const type = ts.isMethodSignature(m) ? this.#signature(name, m) : typeText(m.type);
        return `| \`${name}\` | ${cell(`\`${type}\``)} | ${this.#line(m, `${called}.${name}`)} |`;
      });
    return rows.length === 0 ? [] : [['| name | type | |', '|---|---|---|', ...rows].join('\n')];
  }

  /** The sentence that belongs to a field, in one cell. */
  #line(node, what) {
    return cell(this.#say(node, what).join(' '));
  }

  #signature(name, node) {
    const parameters = node.parameters.map((p) => {
      const optional = p.questionToken !== undefined || p.initializer !== undefined ? '?' : '';
      return `${p.dotDotDotToken ? '...' : ''}${p.name.getText()}${optional}: ${this.#typeOf(p)}`;
    });
    const generic =
      node.typeParameters === undefined ? '' : `<${node.typeParameters.map((t) => t.getText()).join(', ')}>`;
    return `${name}${generic}(${parameters.join(', ')})${node.type === undefined ? '' : `: ${typeText(node.type)}`}`;
  }

  #typeOf(node) {
    return node.type === undefined
      ? this.#checker.typeToString(this.#checker.getTypeAtLocation(node), node)
      : typeText(node.type);
  }
}

function heritage(node) {
  const from = (node.heritageClauses ?? []).flatMap((c) => c.types.map((t) => `\`${t.getText()}\``));
  return from.length === 0 ? [] : [`Extends ${from.join(' and ')}.`];
}
