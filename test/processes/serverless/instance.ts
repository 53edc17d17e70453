import { type ChildProcess, spawn } from 'node:child_process'
import { createInterface } from 'node:readline'
import type { Readable } from 'node:stream'
import type { RuntimeReport } from '../fixtures/host-runtime.ts'
import { fixture } from '../support/child.ts'

export interface Deployment {
  /** The arguments of Node.js. The program listens on any free port of 127.0.0.1. */
  readonly args: readonly string[]
  readonly env: Readonly<Record<string, string | undefined>>
  readonly cwd?: string
}

export interface InstanceEvents {
  changed(): void
  ended(invocation: number): void
  logged(line: string): void
}

/** One process of a deployment. */
export class Instance {
  readonly deployment: Deployment
  readonly invocations = new Set<number>()
  readonly gone: Promise<unknown>
  /** Set once it listens. */
  port: number | undefined
  isFrozen = false
  wasKilled = false
  readonly #child: ChildProcess

  constructor(deployment: Deployment, events: InstanceEvents) {
    const { args, env, cwd } = deployment
    this.deployment = deployment
    this.#child = spawn(process.execPath, ['--import', fixture('host-runtime'), ...args], {
      cwd,
      env,
      stdio: ['ignore', 'ignore', 'pipe', 'ipc'],
    })
    createInterface({ input: this.#child.stderr as Readable }).on('line', (line) => events.logged(line))
    this.#child.on('message', (report: RuntimeReport) => {
      if ('ended' in report) return events.ended(report.ended)
      this.port ??= report.port
      events.changed()
    })
    // A frozen process would never notice that the test has gone.
    const kill = (): void => this.kill()
    process.once('exit', kill)
    this.gone = new Promise((resolve) => this.#child.once('close', resolve)).then(() =>
      process.off('exit', kill),
    )
  }

  freeze(): void {
    this.isFrozen = true
    this.#child.kill('SIGSTOP')
  }

  thaw(): void {
    if (this.isFrozen) this.#child.kill('SIGCONT')
    this.isFrozen = false
  }

  kill(): void {
    this.wasKilled = true
    this.#child.kill('SIGKILL')
  }
}
