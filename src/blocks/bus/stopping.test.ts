import { expect, test } from 'vitest'
import { Service } from '../../core/block/service.ts'
import { simulate, sleep } from '../../core/block/test-bed.test-support.ts'
import { BusService } from './bus.ts'

test.each([
  ['drain', true, ['old', 'new', 'new']],
  ['drain', false, ['old', 'old', 'old']],
  ['close', true, ['new', 'new']],
  ['close', false, ['unavailable', 'unavailable']],
])("a replier's backlog at a %s (another replier: %s) ends as %j", (how, hasOther, expected) =>
  simulate(async (app) => {
    const [old, other] = [new BusService(app), new BusService(app)]
    await old.reply('sum', () => sleep(app.world, 3_000).then(() => 'old'))
    const asked = [0, 1, 2].map((n) => other.request('sum', n, { timeout: '20s' }).catch(({ code }) => code))
    await sleep(app.world, 500)
    if (hasOther) await other.reply('sum', () => 'new')
    await (how === 'drain' ? Service.drain(old) : old.close())
    expect(await Promise.all(asked.slice(-expected.length))).toEqual(expected)
  }),
)

test('a draining subscriber starts no handler after the close', () =>
  simulate(async (app) => {
    const bus = new BusService(app)
    let begun = 0
    await bus.subscribe('news', () => sleep(app.world, 3_000 * ++begun))
    for (const n of [0, 1]) await bus.publish('news', n)
    await sleep(app.world, 500)
    await Promise.race([Service.drain(bus), sleep(app.world, 500)])
    await bus.close()
    await sleep(app.world, 10_000)
    expect(begun).toBe(1)
  }))
