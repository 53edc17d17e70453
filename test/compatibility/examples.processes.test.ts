// The programs of the newest release's manual and starter, unchanged, against the current build. `npm run releases`
// adds those that need servers, and `types.test.ts` compiles them.
import { execFile } from 'node:child_process'
import { readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { promisify } from 'node:util'
import ts from 'typescript-5'
import { describe, expect, test } from 'vitest'
import { longUnless } from '../levels/level.ts'
import { packageFolder } from '../processes/support/package-folder.ts'
import { newestRelease } from './release-history.ts'
import { quickExamples } from './suites/example-tests.ts'
import { ReleaseTree } from './suites/release-tree.ts'
import { extractRelease, releaseUnavailable } from './suites/released-files.ts'
import { runTests } from './suites/run-tests.ts'

const { commit } = newestRelease
/** Within this package, so that the programs find it and its dependencies. */
const inCache = (name: string): string => join(packageFolder, '.cache', 'releases', name)

const frameworks = ['express', 'fastify', 'hono', 'nest']

const compilerOptions: ts.CompilerOptions = {
  target: ts.ScriptTarget.ES2023,
  module: ts.ModuleKind.ESNext,
  verbatimModuleSyntax: true,
  rewriteRelativeImportExtensions: true,
  experimentalDecorators: true,
  emitDecoratorMetadata: true,
}

/** Builds a service from the starter's sources, with the file names that `althing init` gives them. Returns its tests. */
function buildService(sources: string, framework: string): string[] {
  const others = frameworks.filter((each) => each !== framework)
  const files = readdirSync(sources).filter((file) => !others.some((other) => file.includes(`.${other}.`)))
  const built = files.map((file) => {
    const source = readFileSync(join(sources, file), 'utf8').replaceAll(`.${framework}.ts'`, ".ts'")
    const output = join(sources, file.replace(`.${framework}.`, '.').replace(/ts$/, 'js'))
    writeFileSync(output, ts.transpileModule(source, { compilerOptions }).outputText)
    return output
  })
  return built.filter((file) => file.endsWith('.spec.js'))
}

describe.skipIf(releaseUnavailable(commit))(`release ${commit}`, () => {
  test('its examples print what they did', { timeout: 600_000 }, async () => {
    const tree = new ReleaseTree(commit, inCache('examples'))
    await tree.link({ hasFixtures: false })
    const outcomes = await runTests(tree, quickExamples)
    expect(outcomes.filter(({ state }) => state === 'failed')).toEqual([])
    expect(outcomes.filter(({ name, state }) => state === 'passed' && name.includes('prints'))).not.toEqual(
      [],
    )
  })

  const services = [
    ...frameworks.map((framework) => ({ name: framework, template: '.', framework })),
    { name: 'agents', template: 'agents', framework: 'hono' },
  ]
  for (const { name, template, framework } of services)
    test(`its starter passes its own tests: ${name}`, longUnless(name === 'express'), async ({ signal }) => {
      // The simulated code is the same for all frameworks, so only one of them runs every seed.
      const env = { ...process.env, ALTHING_SEEDS: name === 'hono' ? undefined : '1' }
      const folder = inCache(`starter-${name}`)
      extractRelease(commit, folder, 'apps/starter')
      const tests = buildService(join(folder, 'apps/starter', template, 'src'), framework)
      const { stdout } = await promisify(execFile)(
        process.execPath,
        ['--test', '--test-reporter=tap', ...tests],
        { cwd: folder, env, signal },
      ).catch((error: { stdout: string }) => error)
      expect(stdout).toMatch(/^# pass [1-9]\d*\n# fail 0\n# cancelled 0$/m)
    })
})
