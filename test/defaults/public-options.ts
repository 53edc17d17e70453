import ts from 'typescript-5'

/** Types with such a name hold options. */
const optionsName = /options$|opts$/i
/** Records that public calls take, but whose fields are data. */
const records =
  /^(ClusterNode|ClusterView|KeyRange|NewRecord|RangeRequest|replayWorkflow|WorkflowHistory|StepHistory|StoreCapabilities|StoreConfiguration|TopicSettings|WatchRequest)[.(]/

/**
 * The optional fields that a user can pass, by their declaration: those of each exported `…Options` type, of each parameter of a public
 * function or method, and of the objects nested in them.
 */
export class PublicOptions {
  readonly names = new Map<ts.Node, string>()
  /** Exported constants such as `cacheDefaults`. */
  readonly tables = new Map<string, ts.Expression>()
  readonly #checker: ts.TypeChecker
  readonly #sources: ReadonlySet<ts.SourceFile>
  readonly #exported = new Map<ts.Node, string>()
  readonly #entered = new Set<ts.Node>()
  readonly #seen = new Set<ts.Node>()

  constructor(checker: ts.TypeChecker, sources: readonly ts.SourceFile[], entries: readonly ts.SourceFile[]) {
    this.#checker = checker
    this.#sources = new Set(sources)
    const exported = entries
      .flatMap((entry) => checker.getExportsOfModule(checker.getSymbolAtLocation(entry) as ts.Symbol))
      .toSorted((a, b) => a.name.localeCompare(b.name, 'en'))
      .map(
        (each) =>
          [each.name, each.flags & ts.SymbolFlags.Alias ? checker.getAliasedSymbol(each) : each] as const,
      )
    for (const [name, { declarations = [] }] of exported)
      for (const each of declarations) this.#exported.set(each, name)
    for (const [name, symbol] of exported)
      if (optionsName.test(name)) this.#addFields(checker.getDeclaredTypeOfSymbol(symbol), name)
    for (const [node, name] of this.#exported) this.#addCalls(node, name)
  }

  #addCalls(node: ts.Node, name: string): void {
    if (this.#seen.has(node) || !this.#sources.has(node.getSourceFile())) return
    this.#seen.add(node)
    if (ts.getCombinedModifierFlags(node as ts.Declaration) & ts.ModifierFlags.NonPublicAccessibilityModifier)
      return
    if (ts.isFunctionLike(node))
      for (const [at, parameter] of node.parameters.entries()) {
        const place = `${name}(${at + 1})`
        if (parameter.initializer && parameter.initializer.getText() !== '{}')
          this.names.set(parameter, place)
        // Many classes are exported for their type, and only Althing passes their parts.
        if (
          !ts.isConstructorDeclaration(node) ||
          parameter.initializer ||
          /options|opts/i.test(parameter.getText())
        )
          this.#addFields(this.#checker.getTypeAtLocation(parameter), place)
      }
    else if (ts.isVariableDeclaration(node) && node.initializer && /.default|default./i.test(name))
      this.tables.set(name, node.initializer)
    else if ((ts.isClassDeclaration(node) || ts.isInterfaceDeclaration(node)) && !optionsName.test(name)) {
      for (const member of node.members) if (ts.isConstructorDeclaration(member)) this.#addCalls(member, name)
      for (const member of this.#checker.getTypeAtLocation(node).getProperties())
        for (const each of member.name.startsWith('#') ? [] : (member.declarations ?? []))
          this.#addCalls(each, `${this.#exported.get(each.parent) ?? name}.${member.name}`)
    }
  }

  /** A field is named after the exported type that declares it, so renaming an internal type changes nothing. */
  #addFields(given: ts.Type, owner: string): void {
    const type = given.isTypeParameter() ? (given.getConstraint() ?? given) : given
    if (type.isUnion()) return type.types.forEach((each) => this.#addFields(each, owner))
    // A store or a world is a dependency, and its optional methods are no options.
    if (['Store', 'World', 'Log'].includes(type.getSymbol()?.name ?? '')) return
    const item = type.getNumberIndexType() ?? type.getStringIndexType()
    if (item?.getProperties().some(({ valueDeclaration }) => this.#isNewField(valueDeclaration)))
      this.#addFields(item, owner)
    for (const field of type.getProperties())
      for (const node of field.declarations ?? []) {
        if (!this.#isNewField(node)) continue
        const name = `${this.#exported.get(node.parent) ?? owner}.${field.name}`
        if (records.test(name)) continue
        if (field.flags & ts.SymbolFlags.Optional && !this.names.has(node)) this.names.set(node, name)
        if (this.#entered.has(node)) continue
        this.#entered.add(node)
        this.#addFields(this.#checker.getTypeOfSymbol(field), name)
      }
  }

  #isNewField(node: ts.Node | undefined): boolean {
    return (
      node !== undefined &&
      !ts.isClassLike(node.parent) &&
      !this.names.has(node) &&
      this.#sources.has(node.getSourceFile())
    )
  }
}
