// Compiles each `@example` in the sources as a module of its own, against the package's import paths.
import { spawnSync } from 'node:child_process'
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { entryPoints } from '../scripts/entry-points.mjs'
import { filesBelow, isTest, readText, root } from './architecture/source-tree.ts'

/** An example imports or declares every other name. */
const ambient = `
declare const althing: import('althing').Althing
declare const world: typeof althing.world
declare const signal: AbortSignal
`

/** Each keeps its line numbers, so that the compiler's messages point into the source. */
function examplesOf(file: string): [name: string, code: string][] {
  const text = readText(file)
  return [...text.matchAll(/\* @example\b[\s\S]*?(?=\* @example\b|\*\/)/g)].map(({ 0: tag, index }) => {
    const fence = /(?<=```ts\n)[\s\S]*?(?=```)/.exec(tag)
    if (fence === null) throw new Error(`an @example in ${file} has no \`\`\`ts block`)
    const linesBefore = text.slice(0, index + fence.index).replaceAll(/.+/g, '')
    const code = fence[0].replaceAll(/^ *\*/gm, '')
    return [`${file.replaceAll('/', '+')}.${index}.ts`, `${linesBefore}${code}\nexport {}`]
  })
}

function compile(files: Readonly<Record<string, string>>): string[] {
  mkdirSync(path.join(root, '.cache'), { recursive: true })
  const cwd = mkdtempSync(path.join(root, '.cache', 'examples-'))
  onTestFinished(() => rmSync(cwd, { recursive: true }))
  // The compiler would check all sources again, but it skips declarations.
  runCompiler(cwd, '-p', path.join(root, 'tsconfig.declarations.json'), '--outDir', 'declarations')
  const paths = Object.fromEntries(
    entryPoints.map(({ name, folder }) => [name, [`./declarations/${folder}/index.d.ts`]]),
  )
  const config = {
    extends: '../../tsconfig.json',
    compilerOptions: {
      paths,
      noEmit: true,
      skipLibCheck: true,
      declaration: false,
      noUnusedLocals: false,
      noUnusedParameters: false,
    },
    include: ['*.ts', '../../src/**/*.d.ts'],
  }
  writeFileSync(path.join(cwd, 'tsconfig.json'), JSON.stringify(config))
  for (const [name, code] of Object.entries(files)) writeFileSync(path.join(cwd, name), code)
  return runCompiler(cwd)
}

function runCompiler(cwd: string, ...flags: string[]): string[] {
  const tsc = path.join(root, 'node_modules/typescript/bin/tsc')
  const { stdout, stderr } = spawnSync(process.execPath, [tsc, '--singleThreaded', ...flags], {
    cwd,
    encoding: 'utf8',
  })
  return (stdout || stderr).trim().split('\n')
}

test('every @example compiles, and a wrong one does not', { timeout: 300_000 }, () => {
  const sources = filesBelow('src').filter((file) => file.endsWith('.ts') && !isTest(file))
  const errors = compile({
    ...Object.fromEntries(sources.flatMap(examplesOf)),
    'ambient.d.ts': ambient,
    'wrong.ts': 'await althing.locks.acquire(5)',
  })
  expect(errors).toEqual([expect.stringMatching(/^wrong\.ts.* TS2345/)])
})
