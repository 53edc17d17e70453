import { Ambient } from '../../core/base/ambient.ts'

/** A global symbol, because a task's module may import a different installation of this package than its worker. */
const ambientKey = Symbol.for('althing.running-task')

function ambient(): Ambient<RunningTask> {
  return ((globalThis as { [ambientKey]?: Ambient<RunningTask> })[ambientKey] ??= new Ambient())
}

/** Lets `compute.run` know that a task has called it, so that the task can lend its cores while it waits. */
export class RunningTask {
  /** The nesting depth: 0 for a task that no other task submitted. */
  readonly depth: number
  readonly #onWaiting: (isWaiting: boolean) => void
  #waits = 0
  hasEnded = false

  static get current(): RunningTask | undefined {
    const task = ambient().value
    return task?.hasEnded === false ? task : undefined
  }

  constructor(depth: number, onWaiting: (isWaiting: boolean) => void) {
    this.depth = depth
    this.#onWaiting = onWaiting
  }

  async run(body: () => unknown): Promise<unknown> {
    ambient().hold()
    try {
      return await ambient().runHeld(this, body)
    } finally {
      this.hasEnded = true
      ambient().release()
    }
  }

  async waitFor<T>(result: Promise<T>): Promise<T> {
    if (this.#waits++ === 0) this.#onWaiting(true)
    try {
      return await result
    } finally {
      if (--this.#waits === 0) this.#onWaiting(false)
    }
  }
}
