// Sends the job store's SQL statements, with deadlines and retries. Writes go in numbered batches, one at a time, so
// the server can recognize a retry. A batch of the most common shape first tries a plain call: a faster procedure
// that may decline (see `plain-job.ts`). The general procedure takes any batch.
import type { JobStep, JobStepReply } from '../../../../core/contracts/job-store.ts'
import type { CallOptions } from '../../../../core/contracts/store.ts'
import { BatchQueue } from '../../../../engines/polling/batch-queue.ts'
import { Calls } from '../../../../engines/polling/calls.ts'
import type { Batches, ServerConnection } from '../../../../engines/polling/server.ts'
import { uuidOf } from '../../../../engines/postgres/client-session.ts'
import type { PostgresAccess } from '../../../../engines/postgres/open-postgres-store.ts'
import type { PostgresConnection, Statement } from '../../../../engines/postgres/postgres-connection.ts'
import type { JsonCodec } from './job-json.ts'
import { type ClaimedJson, SentStep, type StepAnswer } from './job-steps.ts'
import { isDirectStart, plainValues, singleAddValues } from './plain-call.ts'

interface JobStatement extends Statement {
  /** Returns the statement to run instead if this one declines: it answers with empty text, and has changed nothing. */
  readonly otherwise?: () => Statement
}

/** After a queue has declined `n` plain calls in a row, it gets `n - 1` general ones, up to this many. */
const maxSkips = 100
const maxDeclining = 1_000

export class JobCalls {
  readonly schema: string
  readonly json: JsonCodec
  /** Whether the schema can offer jobs to a single worker (`sql/offers.ts`), and has the fast paths of that version. */
  readonly hasOffers: boolean
  readonly #calls: Calls<JobStatement, unknown>
  readonly #runs: BatchQueue<readonly SentStep[], readonly JobStepReply[], JobStatement, unknown>
  readonly #hasPlainCalls: boolean
  /** By queue: how many plain calls it has declined in a row, and how many more calls skip that path. */
  readonly #declining = new Map<string, { declines: number; skips: number }>()

  constructor(
    { world, connection, place, timeoutMs }: PostgresAccess,
    json: JsonCodec,
    { hasPlainCalls = false, hasOffers = false } = {},
  ) {
    this.hasOffers = hasOffers
    this.#hasPlainCalls = hasPlainCalls
    this.schema = place.schema
    this.json = json
    this.#calls = new Calls(world, untilAnswered(connection), timeoutMs)
    // The server remembers only the last call of a client.
    const batches = this.#batches(uuidOf(world.random.bytes(16)))
    this.#runs = new BatchQueue(this.#calls, batches, { isMutation: true, maxSent: 1 })
  }

  run(steps: readonly JobStep[], options: CallOptions = {}): Promise<readonly JobStepReply[]> {
    const sent = steps.map((step) => new SentStep(this.hasOffers ? step : withoutOffers(step)))
    return this.#runs.submit(sent, options)
  }

  async read(
    queue: string,
    kind: 'get' | 'list' | 'status' | 'events',
    query: object,
    options?: CallOptions,
  ): Promise<unknown> {
    const values = [queue, kind, JSON.stringify(query)]
    const answer = await this.select(`${this.schema}.read_jobs($1, $2, $3)`, values, options)
    return this.json.parse(answer as string)
  }

  /** Evaluates an expression that is safe to retry. */
  select(expression: string, values: readonly unknown[], options: CallOptions = {}): Promise<unknown> {
    return this.query(`select ${expression} as answer`, values, options)
  }

  /** Runs a statement that is safe to retry, and returns its column `answer`. */
  query(text: string, values: readonly unknown[], options: CallOptions = {}): Promise<unknown> {
    return this.#calls.repeat(options, (attempt) => this.#calls.run(() => ({ text, values }), attempt))
  }

  close(): void {
    this.#runs.close()
    this.#calls.close()
  }

  #batches(client: string): Batches<readonly SentStep[], readonly JobStepReply[], JobStatement, unknown> {
    const name = `althing_jobs_${this.schema}`
    const text = `call ${this.schema}.run_jobs($1, $2, $3, $4, $5, $6, null)`
    const plainProcedure = {
      name: `althing_plain_${this.schema}`,
      text: `call ${this.schema}.run_plain_jobs($1, $2, $3, $4, $5, $6, $7, $8, $9, $10, $11, $12, $13, $14, $15, null)`,
    }
    const addProcedure = {
      name: `althing_add_${this.schema}`,
      text: `call ${this.schema}.add_job($1, $2, $3, $4, $5, $6, $7, null)`,
    }
    // An unanswered call may still arrive. So that the server refuses it, the next call is always recorded.
    let isInDoubt = false
    return {
      bytesOf: (steps) => steps.reduce((sum, { bytes }) => sum + bytes, 0),
      callOf: (runs, number) => {
        const steps = runs.flat()
        // All callers lock their queues in this order, which prevents deadlocks.
        const queues = [...new Set(steps.flatMap((step) => step.queues))].sort()
        const wasInDoubt = isInDoubt
        isInDoubt = true
        const general = (): Statement => {
          const hasTxn = steps.some(({ txn }) => txn !== undefined)
          const json = this.json.stringify(stepsJson(steps, queues))
          const values = [client, number, wasInDoubt, hasTxn, queues, json]
          return { name, text, values, commitsMidway: true }
        }
        if (wasInDoubt || queues.length !== 1 || !this.#hasPlainCalls) return general()
        const queue = queues[0] as string
        const sent = steps.map(({ step }) => step)
        const singleAdd = this.hasOffers ? singleAddValues(sent) : undefined
        const plain = singleAdd ?? plainValues(sent)
        const declining = this.#declining.get(queue)
        if (plain === undefined || (declining !== undefined && declining.skips-- > 0)) return general()
        this.#declining.delete(queue)
        const otherwise = (): Statement => {
          const skips = Math.min(declining?.declines ?? 0, maxSkips)
          if (this.#declining.size >= maxDeclining) this.#declining.clear()
          this.#declining.set(queue, { declines: skips + 1, skips })
          return general()
        }
        const procedure = singleAdd ? addProcedure : plainProcedure
        const values = [client, number, queue, ...plain]
        return { name: procedure.name, text: procedure.text, values, commitsMidway: true, otherwise }
      },
      repliesOf: (answer, runs) => {
        isInDoubt = false
        return repliesIn(this.json.parse(answer as string), runs)
      },
    }
  }
}

/** Removes `wantsOffers`. Another process may patch the schema, but this one still listens on the common channel. */
function withoutOffers(step: JobStep): JobStep {
  const commands = step.commands.map((each) =>
    each.type === 'claim' ? { ...each, wantsOffers: undefined } : each,
  )
  return { ...step, commands }
}

function repliesIn(answer: unknown, runs: readonly (readonly SentStep[])[]): JobStepReply[][] {
  const [answers, claimed, bodies] = answer as [StepAnswer[], ClaimedJson, string[]]
  // A plain call sends the claimed jobs as columns, and their bodies apart.
  if (Array.isArray(claimed)) claimed.push(bodies)
  const inOrder = answers.values()
  return runs.map((steps) => steps.map((step) => step.replyOf(inOrder.next().value as StepAnswer, claimed)))
}

function stepsJson(steps: readonly SentStep[], queues: readonly string[]): object[] {
  const json = steps.map((step) => step.json(queues))
  const isDirect = queues.length === 1 && isDirectStart(steps.map(({ step }) => step))
  // A server without that fast path ignores the flag.
  return isDirect ? json.with(json.length - 1, { ...json.at(-1), isDirectStart: true }) : json
}

/** Repeats a statement while it answers null: it has then only taken in jobs that SQL transactions have staged. */
function untilAnswered(connection: PostgresConnection): ServerConnection<JobStatement, unknown> {
  return {
    name: connection.name,
    maxCalls: connection.maxCalls,
    get health() {
      return connection.health
    },
    async run(compose, attempt) {
      let statement: JobStatement | undefined
      for (;;) {
        const [row] = await connection.run(() => (statement ??= compose()), attempt)
        if (row?.answer === '' && statement?.otherwise !== undefined) statement = statement.otherwise()
        else if (row?.answer !== null) return row?.answer
      }
    },
    errorOf: (error) => connection.errorOf(error),
    listen: (topic, events) => connection.listen(topic, events),
    close: () => connection.close(),
  }
}
