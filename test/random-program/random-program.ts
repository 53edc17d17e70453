// A seeded program that uses every block. It restarts half way, and an operator may disturb its store then.
import assert from 'node:assert/strict'
import { inspect } from 'node:util'
import { isAlthingError, open, type OpenOptions } from 'althing'
import type { BlockName } from '../../src/blocks/services.ts'
import type { Timer, World } from '../../src/core/contracts/world.ts'
import { SeededRandom } from '../../src/testing/world/seeded-random.ts'
import { type Actions, type Application, type BlockUse, names, ttl } from './block-use.ts'
import * as coordination from './coordination-uses.ts'
import * as data from './data-uses.ts'
import * as messaging from './messaging-uses.ts'
import * as work from './work-uses.ts'

/** A new block does not compile until the program uses it. */
export const uses: Readonly<Record<BlockName | 'store', BlockUse>> = {
  ...coordination,
  ...data,
  ...messaging,
  ...work,
}

const randomStepsPerHalf = 8

/** Random steps may meet missing or existing data, or a directory's quota. Other errors fail the run. */
const refusals: readonly string[] = ['not-found', 'conflict', 'no-space']

/** Where the program keeps its data. */
export interface Place {
  readonly url: string
  readonly shardedUrl: string
  readonly options?: OpenOptions
}

/** Runs the first half. `beforeClosing` runs after its steps, while the application is still open. */
export type FirstHalf = (beforeClosing?: () => Promise<void>) => Promise<void>

/** Calls `firstHalf` once, and resolves with the place for the second half. */
export type Disturbance = (firstHalf: FirstHalf) => Promise<Place>

/** By block: a line for each step, each read and each run of a handler. */
export type Results = Readonly<Record<string, readonly string[]>>

export function sleep({ timers }: World, ms: number): Promise<void> {
  return new Promise((resolve) => void timers.after(ms, resolve))
}

/** One block's part of the program. Its steps run one by one, beside those of the other blocks. */
class Part {
  readonly block: string
  readonly #random: SeededRandom
  readonly #numbers: number[]
  readonly #lines: string[] = []
  readonly #runs: string[] = []
  readonly #tokens = new Map<string, number | bigint>()
  readonly #use: BlockUse
  #actions: Actions = { steps: {} }
  doing: string | undefined

  constructor(seed: number, block: string, use: BlockUse) {
    this.block = block
    this.#use = use
    this.#random = new SeededRandom(seed).fork(block)
    this.#numbers = this.#random.shuffle(Array.from({ length: 1_000 }, (_, n) => n))
  }

  get results(): string[] {
    return [...this.#lines, ...this.#runs.toSorted()]
  }

  async start(stores: Pick<Application, 'althing' | 'sharded'>): Promise<void> {
    this.doing = 'start'
    this.#actions = await this.#use({
      ...stores,
      ran: (what) => void this.#runs.push(`ran ${what}`),
      grows: (name, token) => {
        const last = this.#tokens.get(name) ?? -1
        assert.ok(token > last, `token ${token} of ${name} is not above ${last}`)
        this.#tokens.set(name, token)
      },
      async until(condition) {
        while (!(await condition())) await sleep(stores.althing.world, 100)
      },
    })
  }

  /** Takes each step with each name, so that no seed leaves one out, and then random ones. */
  async step(): Promise<void> {
    const all = Object.entries(this.#actions.steps).flatMap(([title, step]) =>
      names.map((name) => ({ title, step, name })),
    )
    const drawn = Array.from({ length: all.length && randomStepsPerHalf }, () => this.#random.pick(all))
    for (const { title, step, name } of [...all, ...drawn]) {
      const n = this.#numbers.pop() as number
      await this.#note(`${title}(${name}, ${n})`, step(name, n))
    }
  }

  async read(title: string): Promise<void> {
    for (const name of names) await this.#note(`${title}(${name})`, this.#actions.read?.(name))
  }

  async #note(call: string, answer: Promise<unknown> | undefined): Promise<void> {
    this.doing = call
    const result = await answer?.catch((error: unknown) => {
      if (isAlthingError(error) && refusals.includes(error.code)) return error.code
      throw error
    })
    this.#lines.push(`${call}: ${inspect(result, { depth: null, breakLength: Infinity, compact: true })}`)
  }
}

/** Opens the application, runs `act` for every part, and closes it. Names each block that fails or hangs. */
async function runApplication(
  world: World,
  { url, shardedUrl, options }: Place,
  parts: readonly Part[],
  act: (part: Part) => Promise<void>,
  beforeClosing?: () => Promise<void>,
): Promise<void> {
  await using althing = await open(url, { timeout: '1m', ...options, world })
  await using sharded = await open(shardedUrl, { timeout: '1m', token: options?.token, world })
  let timer: Timer | undefined
  const late = new Promise<never>((_, reject) => {
    timer = world.timers.after(ttl, () => reject(new Error('it hangs')))
  })
  const failures: string[] = []
  await Promise.all(
    parts.map((part) =>
      Promise.race([late, part.start({ althing, sharded }).then(() => act(part))]).catch((error: unknown) =>
        failures.push(`${part.block}, ${part.doing}: ${String(error)}`),
      ),
    ),
  )
  timer?.cancel()
  assert.ok(failures.length === 0, failures.join('\n'))
  await beforeClosing?.()
}

/** Runs one block's part alone, then leaves its background work running for `idleMs`. */
export function runBlock(
  world: World,
  block: keyof typeof uses,
  place: Place,
  idleMs: number,
): Promise<void> {
  const act = (part: Part) => part.step().then(() => part.read('read'))
  return runApplication(world, place, [new Part(1, block, uses[block])], act, () => sleep(world, idleMs))
}

export async function runProgram(
  world: World,
  seed: number,
  first: Place,
  disturb: Disturbance,
): Promise<Results> {
  const parts = Object.entries(uses).map(([block, use]) => new Part(seed, block, use))
  const startMs = world.clock.monotonicMs()
  const second = await disturb((beforeClosing) =>
    runApplication(world, first, parts, (part) => part.step(), beforeClosing),
  )
  await runApplication(world, second, parts, (part) => part.step().then(() => part.read('read')))
  const tookMs = world.clock.monotonicMs() - startMs
  assert.ok(tookMs < ttl, `both halves must end before data expires, but took ${tookMs} ms`)
  {
    // The leases of a folder run only while it is open.
    await using _idle = await open(second.url, { ...second.options, world })
    await sleep(world, 1.5 * ttl)
  }
  await runApplication(world, second, parts, async (part) => {
    // Some blocks delete expired data in a sweep, which only a running application does.
    await sleep(world, 5_000)
    await part.read('read after expiry')
  })
  return Object.fromEntries(parts.map(({ block, results }) => [block, results]))
}
