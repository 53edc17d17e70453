import { expect, test } from 'vitest'
import { simulate, sleep } from '../../core/block/test-bed.test-support.ts'
import { findActors, readLayout } from './actor-listing.ts'
import { hostScripted } from './actors.test-support.ts'
import { resolveDeadLetters } from './dead-letters.ts'
import { readEntries } from './stored-actor.ts'

test('an operator finds an actor by its id, and pages through its lists and maps', () =>
  simulate(async (app) => {
    const { inside } = await hostScripted(app)
    for (const id of ['größer', 'größe', 'other'])
      await inside(id, (self) => {
        self.list('turns').push('a', 'b', 'c')
        self.map('words').set('日本', 1)
      })
    expect(await findActors(app, { prefix: 'größe', limit: 5 }, {})).toEqual([
      { name: 'counters', id: 'größe' },
      { name: 'counters', id: 'größer' },
    ])
    const read = (collection: string, after?: string) =>
      readEntries(app, { name: 'counters', id: 'größe', limit: 2, collection, after }, {})
    const first = await read('turns')
    expect(first.entries.map(({ json }) => json)).toEqual(['"a"', '"b"'])
    expect(await read('turns', first.next)).toEqual({ entries: [{ key: '2', json: '"c"' }] })
    expect(await read('words')).toEqual({ entries: [{ key: '日本', json: '1' }] })
    await expect(readLayout(app.store, 'conters')).rejects.toThrow('did you mean "counters"')
  }))

test("a replay can be previewed, and keeps the job's id and key", () =>
  simulate(async (app) => {
    const added: object[] = []
    const mail = {
      name: 'mail',
      add: async (_: string, options = {}) => added.push(options) > 1 || Promise.reject(new Error('full')),
    }
    const { inside } = await hostScripted(app, { targets: [mail], attempts: 1 })
    await inside('ada', (self) => self.addJob(mail, 'hi', { key: 'ada', delay: '5s' }))
    await sleep(app.world, 6_000)
    const replay = (dryRun: boolean) =>
      resolveDeadLetters(app, { name: 'counters', contains: '', limit: 10, dryRun }, 'replay', {})
    expect((await replay(true)).targets).toEqual([{ type: 'job', target: 'mail', count: 1 }])
    expect((await replay(false)).ids).toHaveLength(1)
    await sleep(app.world, 2_000)
    expect(added.slice(1)).toEqual([{ ...added[0], key: 'ada', delay: 0 }])
  }))
