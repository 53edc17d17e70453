import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { closeSync, openSync } from 'node:fs'
import { join } from 'node:path'
import { packageFolder } from '../../processes/support/package-folder.ts'
import type { Selection } from './example-tests.ts'
import type { ReleaseTree } from './release-tree.ts'
import type { Outcome } from './reporter.ts'

const config = join(packageFolder, 'test/compatibility/suites/vitest-config.ts')

/** Runs test files of a linked tree. Vitest's output goes to `vitest.log` there. */
export async function runTests(tree: ReleaseTree, selection: Selection): Promise<Outcome[]> {
  tree.write('selection.json', JSON.stringify(selection))
  tree.write('vitest.config.ts', `export { default } from ${JSON.stringify(config)}`)
  tree.write('outcomes.jsonl', '')
  const log = openSync(join(tree.folder, 'vitest.log'), 'a')
  const vitest = spawn(process.execPath, ['node_modules/vitest/vitest.mjs', 'run'], {
    cwd: tree.folder,
    stdio: ['ignore', log, log],
    env: {
      ...process.env,
      ALTHING_TEST_LEVEL: 'ci',
      // Loading extra certificates slows the start of every process.
      NODE_EXTRA_CA_CERTS: undefined,
    },
  })
  closeSync(log)
  await once(vitest, 'exit')
  const outcomes = tree
    .read('outcomes.jsonl')
    .split('\n')
    .filter(Boolean)
    .map((line) => JSON.parse(line) as Outcome)
  const unfinished = selection.files.filter((file) => !outcomes.some((outcome) => outcome.file === file))
  return [
    ...outcomes,
    ...unfinished.map((file) => ({ file, name: '(did not finish)', state: 'failed' as const })),
  ]
}
