import { existsSync } from 'node:fs'
import path from 'node:path'
import { parseArgs } from 'node:util'
import { grouped } from '../../src/base/grouped.ts'
import { readText, root } from '../architecture/source-tree.ts'
import { promises } from './promises.ts'
import { resultOf, type TestResult } from './results.ts'

const { values: options } = parseArgs({ options: { pages: { type: 'boolean', default: false } } })
const lastRun = '.cache/test-results.json'
const results = existsSync(path.join(root, lastRun)) ? (JSON.parse(readText(lastRun)) as TestResult[]) : []
const rows = promises().map((each) => ({ ...each, result: resultOf(each.evidence, results) }))

function print(head: readonly string[], body: readonly (readonly string[])[]): void {
  for (const cells of [head, head.map(() => '---'), ...body])
    process.stdout.write(`| ${cells.map((cell) => cell.replaceAll(/(?<!\\)\|/g, '\\|')).join(' | ')} |\n`)
}

if (options.pages) {
  const kinds = ['guarantee', 'limit', 'figure'] as const
  const pages = [...grouped(rows, ({ page }) => page)].map(([page, all]) => [
    page,
    ...kinds.map((kind) => {
      const ofKind = all.filter((each) => each.kind === kind)
      const byResult = [...grouped(ofKind, ({ result }) => result)]
      return byResult.map(([result, { length }]) => `${length} ${result}`).join(', ')
    }),
  ])
  print(['page', 'guarantees', 'limits', 'figures'], pages)
} else {
  const all = rows.map(({ page, kind, says, evidence, result }) => {
    const shownBy = evidence.by === 'command' ? evidence.text : `${evidence.file}: ${evidence.text}`
    return [page, kind, says, shownBy, result]
  })
  print(['page', 'kind', 'promise', 'shown by', 'result'], all)
}
if (rows.some(({ result }) => result === 'not run'))
  process.stderr.write('Some tests were not in the last run. `CI=true npm test` runs them all.\n')
process.exitCode = rows.some(({ result }) => result === 'FAILED') ? 1 : 0
