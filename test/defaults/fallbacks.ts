import ts from 'typescript-5'
import { isOperation, lastName, type Value } from './value-flow.ts'

/** A place where the code takes `otherwise` if `given` is absent. */
export interface Fallback {
  readonly given: Value
  readonly otherwise: Value | boolean
}

const whole = (node: ts.Node): Value => ({ node, path: [] })

/** The ways in which the code writes a default. */
export function fallbacksAt(checker: ts.TypeChecker, node: ts.Node): Fallback[] {
  const one = (given: ts.Node, otherwise: ts.Node) => [{ given: whole(given), otherwise: whole(otherwise) }]
  const fields = (given: ts.Node, table: ts.Node) =>
    checker
      .getTypeAtLocation(table)
      .getProperties()
      .map(({ name }) => ({ given: { node: given, path: [name] }, otherwise: { node: table, path: [name] } }))

  // { ttl = '10s' }
  if (ts.isBindingElement(node) || ts.isParameter(node))
    return node.initializer ? one(node, node.initializer) : []
  // ttl ?? other ?? '10s'
  if (isOperation(node, '??', '??=')) return alternatives(node.left).flatMap((each) => one(each, node.right))
  // sync !== false
  if (isOperation(node, '===', '!==') && ['true', 'false'].includes(node.right.getText()))
    return [{ given: whole(node.left), otherwise: node.right.getText() === 'false' }]
  // ttl === undefined ? 10_000 : parse(ttl)
  if (ts.isConditionalExpression(node) && isOperation(node.condition, '===', '!==')) {
    const { left, right, operatorToken } = node.condition
    const [absent, present] =
      operatorToken.getText() === '===' ? [node.whenTrue, node.whenFalse] : [node.whenFalse, node.whenTrue]
    const onlyModifies =
      ts.isIdentifier(absent) &&
      ts.isCallExpression(present) &&
      present.arguments[0]?.getText() === absent.text
    if (right.getText() === 'undefined' && converts(present, left.getText()) && !onlyModifies)
      return one(left, absent)
  }
  // withDefaults({ ttl: '10s' }, options)
  if (ts.isCallExpression(node) && lastName(node.expression) === 'withDefaults')
    return fields(node.arguments[1] as ts.Node, node.arguments[0] as ts.Node)
  // { ttl: '10s', ...defaults, ...options }
  if (!ts.isSpreadAssignment(node)) return []
  const { properties } = node.parent
  return properties.slice(0, properties.indexOf(node)).flatMap((each): Fallback[] => {
    if (ts.isSpreadAssignment(each))
      return /default/i.test(each.getText()) ? fields(node.expression, each.expression) : []
    if (!ts.isPropertyAssignment(each)) return []
    return [
      { given: { node: node.expression, path: [each.name.getText()] }, otherwise: whole(each.initializer) },
    ]
  })
}

/** Whether this is the given value, perhaps parsed or scaled. Any other branch makes a decision, and sets no default. */
function converts(node: ts.Node, given: string): boolean {
  if (ts.isCallExpression(node)) return node.arguments.some((each) => converts(each, given))
  return isOperation(node, '*', '/') ? converts(node.left, given) : node.getText() === given
}

function alternatives(node: ts.Node): ts.Node[] {
  return isOperation(node, '??') ? [...alternatives(node.left), node.right] : [node]
}
