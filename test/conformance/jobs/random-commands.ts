import { type JobChange, type JobToAdd, storedStates } from '../../../src/core/contracts/job-store.ts'
import { SeededRandom } from '../../../src/testing/world/seeded-random.ts'
import { hourMs, type Scene } from './scene.ts'

const ids = 'abcdefgh'.split('')

/**
 * Plays seeded commands, and resolves with all that an engine must answer as the model does. The contract leaves the first turn among keys open, so with
 * `hasKeys` every claim takes all that can start.
 */
export async function playRandomCommands(scene: Scene, seed: number, steps: number): Promise<unknown[]> {
  const player = new Player(scene, seed)
  const following = await scene.follow()
  const answers: unknown[] = []
  for (let step = 1; step <= steps; step++) {
    answers.push(await player.next())
    if (step % 10 === 0) answers.push(await stateOf(scene))
  }
  const events = (await following.end()).map((event) => ({ ...event, position: '' }))
  return [...answers, player.hasKeys ? events.sort((a, b) => a.id.localeCompare(b.id)) : events]
}

async function stateOf(scene: Scene) {
  const { counts, prioritized, retrying, totals, workers, limits, isPaused } = await scene.status()
  const jobs = (await scene.jobs.get(scene.queue, ids)).map(
    (job) =>
      job && [job.id, job.state, job.priority, job.key, job.attempts, job.worker, job.body, job.note].join(),
  )
  const lists = await Promise.all(storedStates.map((state) => scene.listed(state)))
  const urgent = await scene.listed('waiting', { priority: { min: 0, max: 1 }, isDescending: true })
  return { counts, prioritized, retrying, totals, workers, limits, isPaused, jobs, lists, urgent }
}

class Player {
  readonly hasKeys: boolean
  readonly #scene: Scene
  readonly #random: SeededRandom
  readonly #deliveries = new Map<string, number>()
  #ticks = 0

  constructor(scene: Scene, seed: number) {
    this.#scene = scene
    this.#random = new SeededRandom(seed)
    this.hasKeys = seed % 2 === 0
  }

  async next(): Promise<unknown> {
    const scene = this.#scene
    const some = [...new Set([this.#pick(ids), this.#pick(ids), this.#pick(ids)])]
    const kind = this.#pick(['add', 'add', 'change', 'change', 'change', 'claim', 'claim', 'trim', 'limit'])
    if (kind === 'claim') return await this.#claim()
    if (kind === 'trim') return await scene.trim({ keep: this.#pick([0, 1]) })
    if (kind === 'limit') {
      const concurrency = this.#pick([undefined, 1, 1, 2])
      const limits =
        concurrency === undefined ? {} : this.hasKeys ? { perKey: { concurrency } } : { concurrency }
      return [limits, await scene.configure({ limits, isPaused: this.#random.float() < 0.15 })]
    }
    const command =
      kind === 'add'
        ? scene.adding(...some.map((id) => this.#job(id)))
        : scene.changing(...some.map((id) => this.#change(id)))
    const reply = await scene.step({ commands: [command], isAtomic: this.#random.float() < 0.2 })
    // The numbers of deliveries and versions are the engine's own.
    return JSON.stringify(
      [
        command,
        reply.refused ??
          reply.replies.map((each) =>
            each.type === 'change'
              ? each.versions.map((version) => version && 1)
              : each.type === 'add' && each.ids,
          ),
      ],
      (name, value) => (name === 'ifDelivery' ? value && 1 : value),
    )
  }

  async #claim(): Promise<string[]> {
    const { jobs } = await this.#scene.claim(
      this.hasKeys ? ids.length : this.#pick([1, 3]),
      this.#pick(['v', 'w']),
    )
    for (const { id, delivery } of jobs) this.#deliveries.set(id, delivery)
    const claimed = jobs.map(({ id, attempts, body }) => `${id} ${attempts} ${body}`)
    return this.hasKeys ? claimed.sort() : claimed
  }

  #job(id: string): JobToAdd {
    return {
      ...this.#fields(this.#pick(['waiting', 'waiting', 'waiting', 'delayed', 'blocked', 'completed'])),
      id,
      body: `body ${this.#ticks}`,
      key: this.hasKeys ? this.#pick(['', 'k', 'k', 'l']) : '',
      uniqueForMs: this.#rarely(hourMs),
      replacesEnded: this.#pick([true, true, false]),
    }
  }

  #change(id: string): JobChange {
    const state = this.#pick([
      undefined,
      'waiting',
      'delayed',
      'delayed',
      'blocked',
      'completed',
      'cancelled',
      'dead',
      'removed',
    ])
    return {
      ...(state === 'removed' ? { state } : this.#fields(state)),
      id,
      body: this.#rarely(`changed ${this.#ticks}`),
      ifDelivery: this.#pick([this.#deliveries.get(id), undefined]),
      ifState: this.#rarely(['waiting', 'delayed'] as const),
    }
  }

  #fields(state: JobToAdd['state']) {
    const tick = ++this.#ticks
    const isDelayed = state === 'delayed'
    return {
      state,
      atMs: isDelayed ? tick + this.#pick([0, 0, Date.UTC(2200, 0)]) : undefined,
      place: this.#rarely(
        isDelayed ? this.#pick(['front-when-due', 'back-when-due']) : this.#pick(['front', 'back']),
      ),
      priority: this.#rarely(this.#pick([-1, 0, 1])),
      attempts: this.#rarely(this.#pick([0, 2])),
      note: this.#rarely(`note ${tick}`),
      event: this.#rarely(`event ${tick}`),
    }
  }

  #pick<const T>(choices: readonly T[]): T {
    return choices[this.#random.integer(0, choices.length - 1)] as T
  }

  #rarely<T>(value: T): T | undefined {
    return this.#random.float() < 0.25 ? value : undefined
  }
}
