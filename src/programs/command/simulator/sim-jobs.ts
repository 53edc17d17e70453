import { fork } from 'node:child_process'
import { fileURLToPath } from 'node:url'
import { AlthingError } from '../../../core/contracts/errors.ts'
import type { RunReport } from '../../../testing/store-simulation/run-report.ts'
import type { SimTask } from './sim-task.ts'

type Answer = { readonly report: RunReport } | { readonly error: string }

/** A child process of `althing sim`, which runs one seed at a time. */
export class SimJob {
  readonly #child = fork(fileURLToPath(new URL('./sim-worker.js', import.meta.url)), { stdio: 'inherit' })

  run(task: SimTask): Promise<RunReport> {
    return new Promise((resolve, reject) => {
      const fail = (reason: string): void => {
        this.#child.removeAllListeners()
        const message = `the simulation of seed ${task.options.seed} failed to run: ${reason}`
        reject(new AlthingError('internal', message))
      }
      this.#child.once('exit', (code, signal) => fail(`its process ended (${signal ?? `exit code ${code}`})`))
      this.#child.once('error', (error) => fail(error.message))
      this.#child.once('message', (answer: Answer) => {
        if ('error' in answer) return fail(answer.error)
        this.#child.removeAllListeners()
        resolve(answer.report)
      })
      this.#child.send(task)
    })
  }

  stop(): void {
    this.#child.kill()
  }
}
