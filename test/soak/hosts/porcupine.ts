import { execFileSync } from 'node:child_process'
import path from 'node:path'
import type { Operation } from 'althing/testing/history'
import { isOnPath } from '../../engines/servers/is-on-path.ts'
import { packageFolder } from '../../processes/support/package-folder.ts'

/** `Ok`, `Illegal` or `Unknown`, for a history of compare-and-set registers. */
export function porcupineVerdict(history: readonly Operation[]): string {
  if (!isOnPath('go')) throw new Error('Porcupine needs Go. `npm run servers -- --long` installs it.')
  const cwd = path.join(packageFolder, 'test/soak/hosts/porcupine')
  return execFileSync('go', ['run', '.'], { cwd, input: JSON.stringify(history), encoding: 'utf8' })
}

/** Adds a final read of a value that was overwritten. A checker that accepts this proves nothing. */
export function withStaleRead(history: readonly Operation[]): Operation[] {
  const writes = history.filter(({ op, outcome }) => op === 'write' && outcome === 'ok')
  const old = writes.find(({ key, returnedAt }) =>
    writes.some((next) => next.key === key && next.calledAt > returnedAt),
  )
  if (old === undefined) throw new Error('no value was overwritten')
  const end = Number.MAX_SAFE_INTEGER
  return [...history, { ...old, op: 'read', output: old.input, calledAt: end, returnedAt: end }]
}
