import ts from 'typescript-5'

/** The field at `path` of an expression or a variable. */
export interface Value {
  readonly node: ts.Node
  readonly path: readonly string[]
}

/** These return the fields of their arguments, later ones first. */
const passesOn: Readonly<Record<string, readonly number[]>> = {
  withDefaults: [1, 0],
  callOptions: [0],
}

/** Follows a value back through variables, fields, spreads and calls, without running anything. */
export class ValueFlow {
  readonly #checker: ts.TypeChecker
  /** Calls and assignments, by the name of their target. */
  readonly #uses = new Map<string, (ts.CallExpression | ts.NewExpression | ts.BinaryExpression)[]>()
  readonly #declarations = new Map<ts.Node, ts.Declaration | undefined>()

  constructor(checker: ts.TypeChecker, nodes: readonly ts.Node[]) {
    this.#checker = checker
    for (const node of nodes) {
      if (!ts.isCallOrNewExpression(node) && !isOperation(node, '=')) continue
      const name = lastName(targetOf(node))
      if (name !== undefined && this.#uses.get(name)?.push(node) === undefined) this.#uses.set(name, [node])
    }
  }

  /** One step back. Empty where the value is made, or cannot be followed. */
  sources({ node, path }: Value): Value[] {
    const at = (...nodes: (ts.Node | undefined)[]) =>
      nodes.flatMap((each) => (each ? [{ node: each, path }] : []))
    if (isWrapper(node)) return at(node.expression)
    if (ts.isIdentifier(node)) return at(this.declarationOf(node))
    if (ts.isPropertyAccessExpression(node))
      return node.expression.kind === ts.SyntaxKind.ThisKeyword
        ? at(this.declarationOf(node))
        : [{ node: node.expression, path: [node.name.text, ...path] }]
    if (ts.isVariableDeclaration(node)) return at(node.initializer)
    if (ts.isPropertyDeclaration(node))
      return at(
        node.initializer,
        ...this.#usesOf(node)
          .filter(ts.isBinaryExpression)
          .map(({ right }) => right),
      )
    if (ts.isBindingElement(node) && ts.isObjectBindingPattern(node.parent)) {
      const field = node.dotDotDotToken ? [] : [(node.propertyName ?? node.name).getText()]
      return [{ node: node.parent.parent, path: [...field, ...path] }]
    }
    if (ts.isParameter(node)) return at(...this.#argumentsFor(node))
    if (ts.isCallExpression(node) && lastName(node.expression) === 'freeze') return at(node.arguments[0])
    if (path.length === 0) return at(absentWith(node))
    if (ts.isObjectLiteralExpression(node)) return fieldSources(node, path)
    if (ts.isConditionalExpression(node)) return at(node.whenTrue, node.whenFalse)
    if (isOperation(node, '??', '||', '&&')) return at(node.left, node.right)
    if (!ts.isCallExpression(node)) return []
    const name = lastName(node.expression) ?? ''
    return Object.hasOwn(passesOn, name)
      ? at(...(passesOn[name] ?? []).map((index) => node.arguments[index]))
      : []
  }

  declarationOf(node: ts.Node): ts.Declaration | undefined {
    if (!this.#declarations.has(node)) {
      const symbol = ts.isShorthandPropertyAssignment(node.parent)
        ? this.#checker.getShorthandAssignmentValueSymbol(node.parent)
        : this.#checker.getSymbolAtLocation(node)
      const own =
        symbol && symbol.flags & ts.SymbolFlags.Alias ? this.#checker.getAliasedSymbol(symbol) : symbol
      this.#declarations.set(node, own?.valueDeclaration)
    }
    return this.#declarations.get(node)
  }

  #argumentsFor(parameter: ts.ParameterDeclaration): (ts.Node | undefined)[] {
    const { parent } = parameter
    const callee = ts.isConstructorDeclaration(parent) || ts.isArrowFunction(parent) ? parent.parent : parent
    return this.#usesOf(callee as ts.NamedDeclaration)
      .filter(ts.isCallOrNewExpression)
      .map((call) => call.arguments?.[parent.parameters.indexOf(parameter)])
  }

  #usesOf(declaration: ts.NamedDeclaration): ts.Node[] {
    const name = declaration.name?.getText() ?? ''
    return (this.#uses.get(name) ?? []).filter((use) => {
      const target = targetOf(use)
      // Finding a method's callers in other files would need the types of most of the code.
      const isCheap = ts.isIdentifier(target) || use.getSourceFile() === declaration.getSourceFile()
      return isCheap && this.declarationOf(target) === declaration
    })
  }
}

/** The `ttl` of `ttl === undefined ? undefined : parse(ttl)`. */
function absentWith(node: ts.Node): ts.Node | undefined {
  if (!ts.isConditionalExpression(node) || !isOperation(node.condition, '===')) return undefined
  const { left, right } = node.condition
  return lastName(right) === 'undefined' && lastName(node.whenTrue) === 'undefined' ? left : undefined
}

function fieldSources({ properties }: ts.ObjectLiteralExpression, path: readonly string[]): Value[] {
  const found: Value[] = []
  for (const each of properties.toReversed()) {
    if (ts.isSpreadAssignment(each)) found.push({ node: each.expression, path })
    else if (each.name.getText() === path[0])
      return [
        ...found,
        { node: ts.isPropertyAssignment(each) ? each.initializer : each.name, path: path.slice(1) },
      ]
  }
  return found
}

function targetOf(use: ts.CallExpression | ts.NewExpression | ts.BinaryExpression): ts.Node {
  return ts.isBinaryExpression(use) ? use.left : use.expression
}

function isWrapper(node: ts.Node): node is ts.Node & { readonly expression: ts.Expression } {
  return [
    ts.isParenthesizedExpression,
    ts.isAsExpression,
    ts.isSatisfiesExpression,
    ts.isNonNullExpression,
  ].some((is) => is(node))
}

export function lastName(node: ts.Node): string | undefined {
  if (ts.isPropertyAccessExpression(node)) return node.name.text
  return ts.isIdentifier(node) ? node.text : undefined
}

export function isOperation(node: ts.Node, ...operators: string[]): node is ts.BinaryExpression {
  return ts.isBinaryExpression(node) && operators.includes(ts.tokenToString(node.operatorToken.kind) ?? '')
}
