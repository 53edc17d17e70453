import { type ChildProcess, spawn, type SpawnOptions } from 'node:child_process'
import { hasGroups, ownGroup, signalGroup } from '../../../world/child-group.ts'
import { spawnReason } from '../../../world/spawn-reason.ts'
import { ProcessTree, type ProcessUse } from './process-tree.ts'

// Runs a shell script when the returned function is called, or when this process dies, even by SIGKILL. The script
// waits until its input is closed, which both events do.
export function runAtExit(script: string, argument: string): () => void {
  if (!hasGroups) return () => {}
  const guard = spawn('/bin/sh', ['-c', `read _; ${script}`, 'althing-guard', argument], {
    stdio: ['pipe', 'ignore', 'ignore'],
    detached: true,
  })
  // A container image may have no shell. The script is then skipped.
  guard.on('error', () => {}).unref()
  return () => void guard.stdin?.destroy()
}

/** A child process and its descendants. All are killed when the child or this process exits. */
export class ProcessGroup {
  readonly child: ChildProcess
  /** Resolves to a description of how the child ended, or to `undefined` for exit code 0. */
  readonly ended: Promise<string | undefined>
  readonly #tree: ProcessTree
  #hasExited = false

  constructor(program: string, args: readonly string[], options: SpawnOptions) {
    const child = spawn(program, args, { ...options, ...ownGroup })
    this.child = child
    this.#tree = new ProcessTree(String(child.pid))
    const dismissGuard =
      child.pid === undefined ? undefined : runAtExit('kill -s KILL -- "-$1"', String(child.pid))
    this.ended = new Promise((resolve) => {
      child.on('error', (error) => {
        if (child.pid === undefined) resolve(`could not be started: ${spawnReason(program, error)}`)
      })
      child.once('exit', (code, signal) => {
        this.signal('SIGKILL')
        this.#hasExited = true
        dismissGuard?.()
        resolve(code === 0 ? undefined : `ended with ${signal ?? `exit code ${code}`}`)
      })
    })
  }

  signal(signal: NodeJS.Signals): void {
    if (!this.#hasExited) signalGroup(this.child, signal)
  }

  /** The group's CPU time and memory. Undefined once it has ended, and on systems other than Linux. */
  use(): ProcessUse | undefined {
    return this.#hasExited ? undefined : this.#tree.use()
  }
}
