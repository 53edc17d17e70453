import { expect, test } from 'vitest'
import { TypedStore } from '../store/typed-store.ts'
import { ConfigService } from '../../blocks/config/config.ts'
import { Discovery } from '../../blocks/discovery/discovery.ts'
import { ElectionService } from '../../blocks/elections/election.ts'
import { Atomics } from '../../blocks/primitives/atomics.ts'
import { Counters } from '../../blocks/primitives/counters.ts'
import { Latches } from '../../blocks/primitives/latches.ts'
import { type App, settle, withBed } from './test-bed.test-support.ts'
import { Tree } from '../../blocks/tree/tree.ts'

/** All that a program may loop over. */
const loops: Readonly<Record<string, (app: App) => AsyncIterable<unknown>>> = {
  watch: ({ store }) => new TypedStore(store).watch('colour'),
  'watch of a prefix': ({ store }) => new TypedStore(store).watchPrefix('co'),
  election: (app) => new ElectionService(app).observe('chief'),
  discovery: (app) => new Discovery(app).watch('web').changes,
  configuration: (app) => new ConfigService(app).open('web').changes,
  tree: (app) => new Tree(app).changes('/'),
  counter: (app) => new Counters(app).changes('hits'),
  latch: (app) => new Latches(app).changes('ready'),
  'atomic value': (app) => new Atomics(app).value('limit').changes(),
}

test.each(Object.entries(loops))(
  'the loop of a %s ends with its store, without an error',
  async (_, open) => {
    await withBed(async (app) => {
      const changes = open(app)[Symbol.asyncIterator]()
      const ended = (async () => {
        for (;;) if ((await changes.next()).done === true) return 'ended'
      })()
      // It waits for a change by now.
      await settle(app.world)
      await app.store.close()
      expect(await ended).toBe('ended')
    })
  },
)

test('but who waits for a latch is told that it will not open', async () => {
  await withBed(async (app) => {
    const latches = new Latches(app)
    await latches.create('ready', 1)
    const waiting = latches.wait('ready').catch((error: unknown) => error)
    await settle(app.world)
    await app.store.close()
    expect(await waiting).toMatchObject({ code: 'closed' })
  })
})
