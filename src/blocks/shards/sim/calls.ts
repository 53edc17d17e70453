import { errorText } from '../../../core/base/error-text.ts'
import type { JsonValue } from '../../../core/base/json-value.ts'
import { isAlthingError } from '../../../core/contracts/errors.ts'
import type { Operation } from '../../../testing/history/operation.ts'
import type { ShardUser } from './shard-user.ts'
import { attempt } from '../../../testing/store-simulation/client-calls.ts'

/** A transaction in the form that the checkers take, with the workload's tag. */
export type Call<Tag> = Operation & { readonly tag: Tag }

interface CallRequest<Tag> {
  readonly process: string
  readonly tag: Tag
  readonly steps: readonly (readonly JsonValue[])[]
}

/** Records calls in true time. Unlike `HistoryRecorder`, it lets a session continue after a call of unknown outcome. */
export class Calls<Tag> {
  readonly all: Call<Tag>[] = []
  /** The last error's text, for violation messages. */
  lastFailure = ''

  /** Performs and records a call. Resolves with `undefined` if it failed. */
  perform<Reply>(
    user: ShardUser,
    { process, tag, steps }: CallRequest<Tag>,
    call: () => Promise<Reply>,
    results: (reply: Reply) => readonly JsonValue[],
  ): Promise<Reply | undefined> {
    const index = this.all.length
    const record = { index, process, tag, op: 'txn', key: undefined, input: steps, calledAt: user.nowMs() }
    // The outcome stays unknown if the process dies.
    this.all.push({ ...record, output: undefined, outcome: 'unknown', returnedAt: Infinity })
    return attempt(user, async () => {
      try {
        const reply = await call()
        this.all[index] = { ...record, output: results(reply), outcome: 'ok', returnedAt: user.nowMs() }
        return reply
      } catch (error) {
        this.lastFailure = errorText(error)
        if (isAlthingError(error) && error.outcome === 'none')
          this.all[index] = { ...record, output: undefined, outcome: 'fail', returnedAt: user.nowMs() }
        throw error
      }
    })
  }
}
