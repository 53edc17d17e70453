import type { ActorContext, ActorService } from '../../src/blocks/actors/index.ts'
import type { World } from '../../src/core/contracts/world.ts'
import { sleep } from './distant-store.ts'
import type { Ledger, Run } from './ledger.ts'
import type { Program, Work } from './program.ts'

type Self = ActorContext<{ last: string }>

export interface Place {
  readonly host: string
  readonly world: World
  readonly ledger: Ledger
  nowMs(): number
}

/** The actor type that runs a program's work, and reports each run to the ledger. */
export function openWorkers(
  service: ActorService,
  { partitions, timeoutMs, attempts }: Program,
  place: Place,
) {
  const { host, world, ledger } = place
  const effects = {
    name: 'effects',
    add: async (run: number, { id = '' } = {}) => ledger.runs[run]?.effects.add(id),
  }

  function finish(self: Self, run: Run, index: number): number {
    const { work } = run
    self.signal.throwIfAborted()
    run.endMs = place.nowMs()
    run.end = 'returned'
    if (work.ending === 'answer') return index
    self.set('last', work.name)
    self.list('done').push(...Array.from({ length: work.items }, () => work.name))
    self.addJob(effects, index)
    for (const child of work.children) {
      if (child.via === 'tell') self.tell(child.actor, 'work', child)
      else self.timers.set(child.name, { after: 20, method: 'work', input: child })
    }
    const hasThrown = ledger.runsOf(work).some(({ end }) => end === 'threw')
    if (work.ending === 'commit' || (work.ending === 'throwOnce' && hasThrown)) return index
    run.end = 'threw'
    throw new Error('planned')
  }

  function work(self: Self, { retry = 0, ...work }: Work & { retry?: number }): number | Promise<number> {
    const run: Run = {
      work,
      retry,
      host,
      token: self.token,
      startMs: place.nowMs(),
      effects: new Set(),
    }
    const index = ledger.started(run)
    const stopped = new Promise<void>((resolve) => {
      self.signal.addEventListener('abort', () => {
        const { code, message } = self.signal.reason as Error & { code: string }
        run.end = code === 'aborted' ? 'cancelled' : message.includes('did not end') ? 'timedOut' : 'lost'
        run.endMs ??= place.nowMs()
        resolve(run.end === 'cancelled' ? sleep(world, work.waitMs / 30) : undefined)
      })
    })
    if (work.ending === 'hang') return stopped.then(() => index)
    if (work.waitMs === 0) return finish(self, run, index)
    return Promise.race([stopped, sleep(world, work.waitMs)]).then(() => finish(self, run, index))
  }

  async function ask(_: Self, [next, ...rest]: readonly string[]): Promise<string> {
    await sleep(world, 10)
    return next === undefined ? 'answered' : await workers.call(next, 'ask', rest)
  }

  const workers = service.open('workers', {
    state: { last: '' },
    partitions,
    timeout: timeoutMs,
    attempts,
    backoff: 20,
    targets: [effects],
    methods: { work, ask, done: (self: Self) => self.list<string>('done').slice() },
  })
  return workers
}
