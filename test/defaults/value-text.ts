import ts from 'typescript-5'
import { isOperation, lastName, type Value, type ValueFlow } from './value-flow.ts'

/** Stands for a part that is known only at run time. Its name is left out, so that renaming it changes nothing. */
export const unknown = '?'

const maxDepth = 16
const arithmetic: Readonly<Record<string, (a: number, b: number) => number>> = {
  '+': (a, b) => a + b,
  '-': (a, b) => a - b,
  '*': (a, b) => a * b,
  '/': (a, b) => a / b,
  '**': (a, b) => a ** b,
  '<<': (a, b) => a << b,
}

/** The value with its constants looked up and multiplied out: `5000`, or `min(64, ceil((? / 2)))`. */
export function valueText(flow: ValueFlow, value: Value, depth = 0): string {
  const { node, path } = value
  if (depth > maxDepth || isVariable(node)) return unknown
  if (ts.isIdentifier(node) && ['undefined', 'Infinity'].includes(node.text)) return node.text
  if (ts.isIdentifier(node) && node.text === 'Number' && path[0]) return String(Reflect.get(Number, path[0]))
  const sources = flow.sources(value).map((each) => valueText(flow, each, depth + 1))
  if (sources.length > 0 || path.length > 0)
    return (
      [...new Set(sources)]
        .filter((each) => each !== unknown)
        .sort()
        .join(' or ') || unknown
    )
  return expressionText(node, (part) => valueText(flow, { node: part, path }, depth + 1))
}

/** What callers pass for a parameter is no default, unless its name says so. */
function isVariable(node: ts.Node): boolean {
  if (ts.isParameter(node)) return !/default|fallback/i.test(node.name.getText())
  if (ts.isPropertyDeclaration(node)) return !(ts.getCombinedModifierFlags(node) & ts.ModifierFlags.Readonly)
  return ts.isVariableDeclaration(node) && !(node.parent.flags & ts.NodeFlags.Const)
}

function expressionText(node: ts.Node, textOf: (part: ts.Node) => string): string {
  const joined = (parts: readonly ts.Node[], join: (texts: string[]) => string): string => {
    const texts = parts.map(textOf)
    return texts.length > 0 && texts.every((text) => text === unknown) ? unknown : join(texts)
  }
  if (ts.isStringLiteralLike(node)) return JSON.stringify(node.text)
  if (ts.isLiteralExpression(node)) return node.text
  if (ts.isToken(node) && ['true', 'false', 'null'].includes(node.getText())) return node.getText()
  if (ts.isPrefixUnaryExpression(node))
    return joined([node.operand], ([text]) =>
      text === 'false' ? 'true' : `${ts.tokenToString(node.operator)}${text}`,
    )
  if (ts.isArrayLiteralExpression(node)) return joined(node.elements, (texts) => `[${texts.join(', ')}]`)
  if (ts.isObjectLiteralExpression(node))
    return joined(
      node.properties,
      (texts) =>
        `{${texts
          .filter((each) => each !== unknown)
          .sort()
          .join(', ')}}`,
    )
  if (ts.isPropertyAssignment(node) || ts.isShorthandPropertyAssignment(node))
    return joined(
      ['initializer' in node ? node.initializer : node.name],
      ([text]) => `${node.name.getText()}: ${text}`,
    )
  if (ts.isSpreadAssignment(node) || ts.isSpreadElement(node))
    return joined([node.expression], ([text]) => `...${text}`)
  if (ts.isConditionalExpression(node) && textOf(node.condition) === 'false') return textOf(node.whenFalse)
  if (ts.isConditionalExpression(node))
    return joined([node.whenTrue, node.whenFalse], ([a = '', b]) => (a === b ? a : `(${a} else ${b})`))
  if (ts.isTemplateExpression(node))
    return JSON.stringify(
      node.head.text +
        node.templateSpans.map((span) => `{${textOf(span.expression)}}${span.literal.text}`).join(''),
    )
  if (ts.isArrowFunction(node)) return joined([node.body], ([text]) => `() => ${text}`)
  if (isOperation(node, '??', '||')) return textOf(node.right)
  if (ts.isBinaryExpression(node)) {
    const operator = node.operatorToken.getText()
    return joined([node.left, node.right], ([a, b]) => {
      const result = arithmetic[operator]?.(Number(a), Number(b)) ?? Number.NaN
      return Number.isNaN(result) ? `(${a} ${operator} ${b})` : String(result)
    })
  }
  if (!ts.isCallExpression(node) || !node.expression.getText().startsWith('Math.')) return unknown
  return joined(node.arguments, (texts) => `${lastName(node.expression)}(${texts.join(', ')})`)
}
