import { errorText } from '../../../core/base/error-text.ts'
import type { JsonValue } from '../../../core/base/json-value.ts'
import { isAlthingError } from '../../../core/contracts/errors.ts'
import type { Operation } from '../../../testing/history/operation.ts'
import type { ShardUser } from './shard-user.ts'
import { attempt } from '../../../testing/store-simulation/client-calls.ts'

/** A transaction as the checkers take it, with what the workload says of it. */
export type Call<Tag> = Operation & { readonly tag: Tag }

export interface Asked<Tag> {
  readonly process: string
  readonly tag: Tag
  readonly steps: readonly (readonly JsonValue[])[]
}

/** Calls by true time. Unlike a `HistoryRecorder` it lets a session go on in another process, whatever became of its last call. */
export class Calls<Tag> {
  readonly all: Call<Tag>[] = []
  /** For messages. */
  lastFailure = ''

  /** `undefined` when it failed. */
  perform<Reply>(
    user: ShardUser,
    { process, tag, steps }: Asked<Tag>,
    call: () => Promise<Reply>,
    results: (reply: Reply) => readonly JsonValue[],
  ): Promise<Reply | undefined> {
    const index = this.all.length
    const asked = { index, process, tag, op: 'txn', key: undefined, input: steps, calledAt: user.nowMs() }
    // So it stays if the process dies.
    this.all.push({ ...asked, output: undefined, outcome: 'unknown', returnedAt: Infinity })
    return attempt(user, async () => {
      try {
        const reply = await call()
        this.all[index] = { ...asked, output: results(reply), outcome: 'ok', returnedAt: user.nowMs() }
        return reply
      } catch (error) {
        this.lastFailure = errorText(error)
        if (isAlthingError(error) && error.outcome === 'none')
          this.all[index] = { ...asked, output: undefined, outcome: 'fail', returnedAt: user.nowMs() }
        throw error
      }
    })
  }
}
