// The changelog's steps that the newest release's own examples need. Empty this list after a release.
import { existsSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'

const upgradeSteps: readonly {
  readonly file: string
  readonly before: string
  readonly after: string
}[] = [
  // A stream source with `time` needs `maxDelay`.
  {
    file: 'docs/examples/stream-operators.ts',
    before: '{ time: (sale) => sale.at }',
    after: '{ time: (sale) => sale.at, maxDelay: 0 }',
  },
  // `durable` has no `live`, so `onApproval` gets the token.
  {
    file: 'docs/examples/ai-sdk.ts',
    before: '      { live: output(workflow.id) },',
    after: '{ onApproval: ({ token }) => althing.workflows.resolveToken(token, true).then(console.log) },',
  },
  // Seeds take another course, so the example's bug now shows with one fault.
  {
    file: 'test/documented-examples/start.ts',
    before: String.raw`Faults \(2\b.*\n.*`,
    after: String.raw`Faults \(1\b.*`,
  },
]

/** The folder may hold only a part of the release. */
export function applyUpgradeSteps(folder: string): void {
  for (const { file, before, after } of upgradeSteps.filter((step) => existsSync(join(folder, step.file))))
    writeFileSync(join(folder, file), readFileSync(join(folder, file), 'utf8').replace(before, after))
}
