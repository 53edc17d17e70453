// The few parts of ESTree and of the linters' API that the rule reads.

export interface Node {
  readonly type: string
  readonly parent: Node | null
  readonly name?: string
  readonly value?: unknown
  readonly params?: readonly Node[]
  readonly arguments?: readonly Node[]
  readonly callee?: Node
  readonly object?: Node
  readonly property?: Node
  readonly init?: Node | null
  readonly imported?: Node
  readonly source?: Node
}

interface Scope {
  readonly upper: Scope | null
  readonly set: ReadonlyMap<
    string,
    { readonly defs: readonly { readonly type: string; readonly node: Node }[] }
  >
}

export interface RuleContext {
  readonly sourceCode: { getScope(node: Node): Scope | null; getText(node: Node): string }
  report(problem: { readonly node: Node; readonly message: string }): void
}

export function isFunction(node: Node | null | undefined): node is Node {
  return node?.params !== undefined
}

export function enclosingFunction({ parent }: Node): Node | undefined {
  return parent ? (isFunction(parent) ? parent : enclosingFunction(parent)) : undefined
}

/** Finds where an identifier is declared. Returns `undefined` for a global. */
export function definitionOf({ sourceCode }: RuleContext, identifier: Node) {
  for (let scope = sourceCode.getScope(identifier); scope; scope = scope.upper) {
    const [definition] = scope.set.get(identifier.name ?? '')?.defs ?? []
    if (definition !== undefined) return definition
  }
  return undefined
}

/** The function that this expression is, or names in this file. */
export function functionOf(context: RuleContext, node: Node | undefined): Node | undefined {
  if (node?.type !== 'Identifier') return isFunction(node) ? node : undefined
  const definition = definitionOf(context, node)
  const value = definition?.type === 'FunctionName' ? definition.node : definition?.node.init
  return isFunction(value) ? value : undefined
}

/** Names an expression: `Date.now` for a global, `fs:readFile` for an import, and `?` for anything else. */
export function originOf(context: RuleContext, node: Node): string {
  if (node.object)
    return `${originOf(context, node.object)}.${node.property?.name}`
      .replace(':.', ':')
      .replace(/^globalThis\./, '')
  if (node.type !== 'Identifier') return '?'
  const definition = definitionOf(context, node)
  if (definition === undefined) return node.name ?? '?'
  if (definition.type !== 'ImportBinding') return '?'
  const { parent, imported } = definition.node
  return `${String(parent?.source?.value).replace(/^node:/, '')}:${imported?.name ?? ''}`
}
