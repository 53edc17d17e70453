import type { JobStep, JobStepReply } from '../../../../core/contracts/job-store.ts'
import type { CallOptions } from '../../../../core/contracts/store.ts'
import { BatchQueue } from '../../../../engines/polling/batch-queue.ts'
import { Calls } from '../../../../engines/polling/calls.ts'
import type { Batches, ServerConnection } from '../../../../engines/polling/server.ts'
import { uuidOf } from '../../../../engines/postgres/command-batches.ts'
import type { PostgresAccess } from '../../../../engines/postgres/open-postgres-store.ts'
import type { PostgresConnection, Statement } from '../../../../engines/postgres/postgres-connection.ts'
import type { JsonCodec } from './job-json.ts'
import { type ClaimedJson, SentStep, type StepAnswer } from './job-steps.ts'

/** The statements of one job store, with deadlines and retries. */
export class JobCalls {
  readonly schema: string
  readonly json: JsonCodec
  readonly #calls: Calls<Statement, unknown>
  readonly #runs: BatchQueue<readonly SentStep[], readonly JobStepReply[], Statement, unknown>

  constructor({ world, connection, place, timeoutMs }: PostgresAccess, json: JsonCodec) {
    this.schema = place.schema
    this.json = json
    this.#calls = new Calls(world, untilAnswered(connection), timeoutMs)
    // The server remembers only the last call of a client.
    this.#runs = new BatchQueue(this.#calls, this.#batches(uuidOf(world.random.bytes(16))), {
      isMutation: true,
      sentMax: 1,
    })
  }

  run(steps: readonly JobStep[], options: CallOptions = {}): Promise<readonly JobStepReply[]> {
    return this.#runs.submit(
      steps.map((step) => new SentStep(step)),
      options,
    )
  }

  async read(
    queue: string,
    kind: 'get' | 'list' | 'status' | 'events',
    query: object,
    options?: CallOptions,
  ): Promise<unknown> {
    const answer = await this.select(
      `${this.schema}.read_jobs($1, $2, $3)`,
      [queue, kind, JSON.stringify(query)],
      options,
    )
    return this.json.parse(answer as string)
  }

  /** The value of an expression that may be repeated. */
  select(expression: string, values: readonly unknown[], options: CallOptions = {}): Promise<unknown> {
    const text = `select ${expression} as answer, pg_is_in_recovery() as standby`
    return this.#calls.repeat(options, (attempt) => this.#calls.run(() => ({ text, values }), attempt))
  }

  close(): void {
    this.#runs.close()
    this.#calls.close()
  }

  #batches(client: string): Batches<readonly SentStep[], readonly JobStepReply[], Statement, unknown> {
    const name = `althing_jobs_${this.schema}`
    const text = `call ${this.schema}.run_jobs($1, $2, $3, $4, $5, $6, null)`
    // An unanswered call may still arrive. The server then records the next one even if it changes nothing, and so refuses the late one.
    let isInDoubt = false
    return {
      bytesOf: (steps) => steps.reduce((sum, { bytes }) => sum + bytes, 0),
      callOf: (runs, number) => {
        const steps = runs.flat()
        // All callers lock in this order.
        const queues = [...new Set(steps.flatMap((step) => step.queues))].sort()
        const hasTxn = steps.some(({ txn }) => txn !== undefined)
        const values = [
          client,
          number,
          isInDoubt,
          hasTxn,
          queues,
          this.json.stringify(steps.map((step) => step.json(queues))),
        ]
        isInDoubt = true
        return { name, text, values, commitsMidway: true }
      },
      repliesOf: (answer, runs) => {
        isInDoubt = false
        const [answers, claimed] = this.json.parse(answer as string) as [StepAnswer[], ClaimedJson]
        let at = 0
        return runs.map((steps) => steps.map((step) => step.replyOf(answers[at++] as StepAnswer, claimed)))
      },
    }
  }
}

/** Repeats a statement while it answers null, which means that it has only taken in staged jobs. */
function untilAnswered(connection: PostgresConnection): ServerConnection<Statement, unknown> {
  return {
    name: connection.name,
    async run(compose, attempt) {
      let statement: Statement | undefined
      for (;;) {
        const [row] = await connection.run(() => (statement ??= compose()), attempt)
        if (row?.answer !== null) return row?.answer
      }
    },
    errorOf: (error) => connection.errorOf(error),
    listen: (topic, events) => connection.listen(topic, events),
    close: () => connection.close(),
  }
}
