import { expect } from 'vitest'
import type {
  JobChange,
  JobCommand,
  JobEventBatch,
  JobQuery,
  JobReply,
  JobStep,
  JobStepReply,
  JobStore,
  JobToAdd,
  QueueChange,
  StoredState,
} from '../../../src/core/contracts/job-store.ts'
import type { Store } from '../../../src/core/contracts/store.ts'
import { waitFor } from '../../levels/wait-for.ts'

export const hourMs = 3_600_000
export type Cases = Record<string, (scene: Scene) => Promise<void>>
export const idsOf = (jobs: readonly { id: string }[]) => jobs.map(({ id }) => id)

/** One queue of a job store, with a short form of each command. */
export class Scene {
  readonly store: Store
  readonly jobs: JobStore
  readonly queue: string

  constructor(store: Store, jobs: JobStore, queue: string) {
    this.store = store
    this.jobs = jobs
    this.queue = queue
  }

  async step(step: JobStep) {
    return (await this.jobs.run([step]))[0] as JobStepReply
  }

  async command<Type extends JobCommand['type']>(command: JobCommand & { type: Type }) {
    const reply = await this.step({ commands: [command] })
    if (reply.refused === undefined) return reply.replies[0] as JobReply & { type: Type }
    throw reply.refused === 'error' ? reply.error : new Error(`refused: ${reply.refused}`)
  }

  adding(...jobs: (string | Partial<JobToAdd>)[]) {
    const whole = jobs.map((job) => ({ body: '', ...(typeof job === 'string' ? { id: job } : job) }))
    return { type: 'add', queue: this.queue, jobs: whole } as const
  }

  changing(...changes: JobChange[]) {
    return { type: 'change', queue: this.queue, changes } as const
  }

  async add(...jobs: (string | Partial<JobToAdd>)[]) {
    return (await this.command(this.adding(...jobs))).ids
  }

  /** Whether each change found its job as expected. */
  async change(...changes: JobChange[]) {
    return (await this.command(this.changing(...changes))).versions.map((version) => version !== undefined)
  }

  claim(most = 10, worker = 'w') {
    return this.command({ type: 'claim', queue: this.queue, worker, most })
  }

  async claimed(most?: number, worker?: string) {
    return idsOf((await this.claim(most, worker)).jobs)
  }

  async claimOne() {
    const [job] = (await this.claim(1)).jobs
    if (job === undefined) throw new Error('no job was claimed')
    return job
  }

  async trim(bounds: { keep?: number; ageMs?: number; most?: number }) {
    return (await this.command({ type: 'trim', queue: this.queue, state: 'completed', most: 10, ...bounds }))
      .ids
  }

  configure(change: QueueChange) {
    return this.command({ type: 'configure', queue: this.queue, ...change })
  }

  async get(id: string) {
    return (await this.jobs.get(this.queue, [id]))[0]
  }

  async listed(state: StoredState, query?: Partial<JobQuery>) {
    return idsOf((await this.jobs.list(this.queue, { state, limit: 100, ...query })).jobs)
  }

  status() {
    return this.jobs.status(this.queue)
  }

  /** Follows the events, from the moment when it resolves. */
  async follow(after?: string) {
    const over = new AbortController()
    const batches: JobEventBatch[] = []
    const following = (async () => {
      for await (const batch of this.jobs.events(this.queue, { after, signal: over.signal }))
        batches.push(batch)
    })()
    await waitFor(() => expect(batches[0]?.kind).toBe('watching'))
    const events = () => batches.flatMap((batch) => (batch.kind === 'events' ? batch.events : []))
    return {
      /** All events so far. */
      end: async () => {
        const event = `end of ${after}`
        await this.command({ type: 'emit', queue: this.queue, event })
        await waitFor(() => expect(events().at(-1)?.text).toBe(event))
        over.abort()
        await following
        return events().filter(({ text }) => !text.startsWith('end of'))
      },
    }
  }
}
