import { detached } from '../../../core/base/async-context.ts'
import type { AlthingError } from '../../../core/contracts/errors.ts'
import type { ElectedTerm } from './elector-types.ts'

export interface MachineTermParts {
  readonly node: string
  readonly term: number
  /** False once this node has been silent for so long that another may have been elected. */
  isCurrent(): boolean
  resign(): void
}

/** The handle of one term of leadership that a `MachineElector` has won. */
export class MachineTerm implements ElectedTerm {
  readonly node: string
  readonly term: number
  readonly #parts: MachineTermParts
  readonly #lost = new AbortController()
  #isOver = false

  constructor(parts: MachineTermParts) {
    this.node = parts.node
    this.term = parts.term
    this.#parts = parts
  }

  get isLeader(): boolean {
    return !this.#isOver && this.#parts.isCurrent()
  }

  get lost(): AbortSignal {
    return this.#lost.signal
  }

  lose(reason: AlthingError): void {
    if (this.#isOver) return
    this.#isOver = true
    detached(() => this.#lost.abort(reason))
  }

  /** Ends the term without firing `lost`, because the leader itself is closing. */
  end(): void {
    this.#isOver = true
  }

  async resign(): Promise<void> {
    this.#isOver = true
    this.#parts.resign()
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.resign()
  }
}
