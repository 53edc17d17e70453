import ts from 'typescript-5'
import { lineOf, type SourceFile, walk } from './source-tree.ts'

/**
 * Vitest books `.rejects` and `.resolves` to the test that began last. Where tests run side by side, an attempt that
 * `eventually` would only repeat then fails another test.
 */
export function repeatedExpectations(files: readonly SourceFile[]): string[] {
  return files.flatMap(({ path, syntax }) => {
    if (!syntax.text.includes('eventually')) return []
    const found: string[] = []
    walk(syntax, (call) => {
      if (!ts.isCallExpression(call) || call.expression.getText(syntax) !== 'eventually') return
      walk(call, (node) => {
        if (ts.isPropertyAccessExpression(node) && ['rejects', 'resolves'].includes(node.name.text))
          found.push(
            `${path}:${lineOf(syntax, node)} has .${node.name.text} inside eventually. Write expect(await …) instead`,
          )
      })
    })
    return found
  })
}
