// One name of the API as Markdown: its declaration, its comment and its public members.
import ts from 'typescript-5'
import { fenced, inlineCode, paragraphs } from './markup.ts'

const printer = ts.createPrinter({ removeComments: true })
const { Alias, Class, Interface, TypeAlias, Variable, Optional } = ts.SymbolFlags

export function resolved(checker: ts.TypeChecker, symbol: ts.Symbol): ts.Symbol {
  return symbol.flags & Alias ? checker.getAliasedSymbol(symbol) : symbol
}

/** Declared by Althing, and not hidden from its users. */
export function isPublic(node: ts.Declaration): boolean {
  const name = ts.getNameOfDeclaration(node)
  return (
    !node.getSourceFile().isDeclarationFile &&
    !(name !== undefined && ts.isPrivateIdentifier(name)) &&
    !(ts.getCombinedModifierFlags(node) & ts.ModifierFlags.NonPublicAccessibilityModifier) &&
    !ts.getJSDocTags(node).some(({ tagName }) => tagName.text === 'internal')
  )
}

/** Callers do not see the implementation of an overloaded function. */
function visible(declarations: readonly ts.Declaration[] = []): ts.Declaration[] {
  const overloads = declarations.filter((node) => ts.isFunctionLike(node) && !('body' in node && node.body))
  return (overloads.length > 0 ? overloads : declarations.slice(0, 1)).filter(isPublic)
}

export function commentOf(checker: ts.TypeChecker, symbol: ts.Symbol): string {
  const tags = symbol
    .getJsDocTags(checker)
    .map(({ name, text }) => `*${name}*\n${ts.displayPartsToString(text)}`)
  return paragraphs([ts.displayPartsToString(symbol.getDocumentationComment(checker)), ...tags])
    .replaceAll(/\{@link (.+?) ?\}/g, '`$1`')
    .replaceAll('```ts', '```js')
    .replaceAll(/^#+ (.*)/gm, '**$1**')
}

export class ApiEntry {
  readonly text: string
  /** The types and constants that the text names. */
  readonly mentioned = new Set<ts.Symbol>()
  readonly #checker: ts.TypeChecker

  constructor(checker: ts.TypeChecker, symbol: ts.Symbol, isExported: boolean) {
    this.#checker = checker
    const declarations = visible(symbol.declarations)
    const members = [...(isExported ? this.#staticSide(symbol) : []), ...this.#members(symbol)]
    // `js` is highlighted like `ts`, but is not compiled as an example.
    this.text = paragraphs([
      fenced('js', declarations.map((node) => this.#head(symbol, node)).join('\n')),
      this.#comment(symbol),
      members.length > 0 ? 'Members:' : undefined,
      ...members,
    ])
    this.mentioned.delete(symbol)
  }

  #head(symbol: ts.Symbol, node: ts.Declaration): string {
    if (ts.isFunctionDeclaration(node)) return `function ${symbol.name}${this.#signature(node)}`
    if (ts.isClassDeclaration(node) || ts.isInterfaceDeclaration(node)) {
      const bases = node.heritageClauses?.map((clause) => ` ${clause.getText()}`).join('') ?? ''
      return `${ts.isClassDeclaration(node) ? 'class' : 'interface'} ${symbol.name}${this.#generics(node)}${bases}`
    }
    if (ts.isTypeAliasDeclaration(node)) {
      this.#collect(node.type)
      return node.getText().replace(/^export /, '')
    }
    const value = ts.isVariableDeclaration(node) ? node.initializer?.getText() : undefined
    const isData = value !== undefined && !/=>|\) \{|\breturn /.test(value)
    return `const ${symbol.name}${isData ? ` = ${value}` : `: ${this.#inferred(this.#checker.getTypeOfSymbol(symbol))}`}`
  }

  #staticSide(symbol: ts.Symbol): string[] {
    if (!(symbol.flags & Class)) return []
    const constructors = visible(symbol.members?.get(ts.InternalSymbolName.Constructor)?.declarations)
    return [
      ...constructors
        .filter(ts.isConstructorDeclaration)
        .map((node) => `- **constructor** ${inlineCode(this.#parameters(node))}`),
      ...this.#checker
        .getTypeOfSymbol(symbol)
        .getProperties()
        .flatMap((each) => this.#member(each, 'static ')),
    ]
  }

  /** Includes inherited members, so an options type shows all of its options. */
  #members(symbol: ts.Symbol): string[] {
    if (!(symbol.flags & (Class | Interface | TypeAlias))) return []
    const type = this.#checker.getDeclaredTypeOfSymbol(symbol)
    if (type.isUnion()) return []
    const calls = symbol.flags & Interface ? type.getCallSignatures() : []
    return [
      ...calls.map((call) => `- ${inlineCode(this.#signature(call.getDeclaration()))}`),
      ...type.getProperties().flatMap((member) => this.#member(member)),
    ]
  }

  #member(member: ts.Symbol, prefix = ''): string[] {
    const forms = visible(member.declarations).map((node) => {
      if (ts.isMethodDeclaration(node) || ts.isMethodSignature(node)) return this.#signature(node)
      const written = ts.isPropertySignature(node) || ts.isPropertyDeclaration(node) ? node.type : undefined
      return written ? this.#printed(written) : this.#inferred(this.#checker.getTypeOfSymbol(member))
    })
    if (forms.length === 0) return []
    const name = `${prefix}${this.#checker.symbolToString(member)}${member.flags & Optional ? '?' : ''}`
    const written = member.declarations?.find(ts.isPropertySignature)?.type
    const nested =
      written && ts.isTypeLiteralNode(written) && written.getText().includes('/**')
        ? this.#checker
            .getTypeAtLocation(written)
            .getProperties()
            .flatMap((each) => this.#member(each))
        : []
    const head = `- **${name}** ${[...new Set(forms)].map(inlineCode).join(' or ')}`
    return [paragraphs([head, this.#comment(member), ...nested]).replaceAll('\n', '\n  ')]
  }

  #signature(node: ts.SignatureDeclaration): string {
    const inferred = () =>
      this.#checker.getSignatureFromDeclaration(node)?.getReturnType() ?? this.#checker.getVoidType()
    return `${this.#generics(node)}${this.#parameters(node)}: ${node.type ? this.#printed(node.type) : this.#inferred(inferred())}`
  }

  #parameters({ parameters }: ts.SignatureDeclaration): string {
    return `(${parameters.map((each) => this.#printed(each)).join(', ')})`
  }

  #generics({ typeParameters }: { readonly typeParameters?: readonly ts.Node[] | undefined }): string {
    return typeParameters ? `<${typeParameters.map((each) => this.#printed(each)).join(', ')}>` : ''
  }

  #comment(symbol: ts.Symbol): string {
    for (const node of symbol.declarations ?? [])
      for (const comment of ts.getJSDocCommentsAndTags(node)) this.#collect(comment)
    return commentOf(this.#checker, symbol)
  }

  #printed(node: ts.Node): string {
    this.#collect(node)
    return printer.printNode(ts.EmitHint.Unspecified, node, node.getSourceFile())
  }

  #inferred(type: ts.Type): string {
    this.#mention(type.aliasSymbol ?? type.getSymbol())
    return this.#checker.typeToString(type)
  }

  #collect(node: ts.Node): void {
    if (ts.isIdentifier(node)) this.#mention(this.#checker.getSymbolAtLocation(node))
    ts.forEachChild(node, (child) => this.#collect(child))
  }

  #mention(named: ts.Symbol | undefined): void {
    const symbol = named && resolved(this.#checker, named)
    const node = symbol?.declarations?.[0]
    if (symbol === undefined || node === undefined || !isPublic(node)) return
    const isDefaults =
      symbol.flags & Variable && ts.isVariableDeclaration(node) && /default|limit/i.test(symbol.name)
    if (isDefaults || symbol.flags & (Class | Interface | TypeAlias)) this.mentioned.add(symbol)
  }
}
