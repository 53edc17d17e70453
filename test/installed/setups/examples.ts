// The examples of the manual use every block. Here they become a program that any runtime or loader can run.
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import ts from 'typescript-5'
import { expect } from 'vitest'
import { readText } from '../../architecture/source-tree.ts'
import { data } from '../../documented-examples/data.ts'
import { operations } from '../../documented-examples/operations.ts'
import { start } from '../../documented-examples/start.ts'
import { work } from '../../documented-examples/work.ts'

const printed: Readonly<Record<string, readonly unknown[][]>> = { ...start, ...data, ...work, ...operations }
const sourceOf = (name: string): string => readText(`docs/examples/${name}.ts`)

/** Those that need no other package than zod. */
export const exampleNames = Object.keys(printed).filter(
  (name) => !/from '(?!althing|node:|zod)/.test(sourceOf(name)),
)

/** The files of `examples.mjs` or `examples.cjs`, which exports the promise of its end and leaves `printed.json`. */
export function exampleFiles(format: 'mjs' | 'cjs', names = exampleNames): Record<string, string> {
  const load = format === 'mjs' ? 'import' : 'require'
  const runner = `const log = console.log
const printed = {}
for (const name of ${JSON.stringify(names)}) {
  const lines = (printed[name] = [])
  console.log = (...parts) => lines.push(parts)
  try {
    await ${load}('./example-' + name + '.${format}')
  } catch (error) {
    lines.push([error.stack])
  }
}
console.log = log
const tagged = (_, value) => (typeof value === 'bigint' || value === undefined ? { tagged: String(value) } : value)
;(await ${load}('node:fs')).writeFileSync('printed.json', JSON.stringify(printed, tagged))
`
  const module = format === 'mjs' ? ts.ModuleKind.ESNext : ts.ModuleKind.CommonJS
  const compilerOptions = { module, target: ts.ScriptTarget.ES2022, esModuleInterop: true }
  const withAwait = (code: string) =>
    format === 'mjs' ? code : `module.exports = (async () => {\n${code}\n})()`
  const examples = names.map((name) => [
    `example-${name}.${format}`,
    withAwait(ts.transpileModule(sourceOf(name), { compilerOptions }).outputText),
  ])
  // Some examples leave their store open.
  const end = format === 'mjs' ? 'process.exit()\n' : ''
  return { ...Object.fromEntries(examples), [`examples.${format}`]: withAwait(runner) + end }
}

export function expectExamplesPrinted(folder: string, names = exampleNames): void {
  const untagged = (_: string, value: { tagged?: string } | null): unknown => {
    if (value?.tagged === undefined) return value
    return value.tagged === 'undefined' ? undefined : BigInt(value.tagged)
  }
  expect(JSON.parse(readFileSync(join(folder, 'printed.json'), 'utf8'), untagged)).toEqual(
    Object.fromEntries(names.map((name) => [name, printed[name]])),
  )
}
