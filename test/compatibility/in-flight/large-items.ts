// An actor's list item that is stored in parts, the kept result of a tell, and a waiting tell with a key.
import assert from 'node:assert/strict'
import type { Althing } from 'althing'
import { eventually } from '../../processes/support/eventually.ts'
import { century, type Scenario } from './scenario.ts'

const large = 'é'.repeat(600_000)
const call = { timeout: '1m' } as const

const openPages = ({ actors }: Althing) =>
  actors.open('large items', {
    state: {},
    partitions: 1,
    keepKeysFor: century,
    methods: {
      async add(self, page: string) {
        self.list('pages').push(page === 'large' ? large : page)
        return await self.list('pages').length()
      },
      read: (self) => self.list<string>('pages').slice(),
    },
  })

export const largeItemsAndTellKeys: Scenario = {
  async begin(althing) {
    const pages = openPages(althing)
    const host = await pages.host()
    await pages.tell('a', 'add', 'large', { key: 'told' })
    await eventually('it is added', async () => (await pages.call('a', 'read', undefined, call)).length === 1)
    await pages.call('a', 'add', 'second', { ...call, key: 'called' })
    await host.close()
    await pages.tell('a', 'add', 'again', { key: 'called' })
    await pages.tell('a', 'add', 'last')
  },
  async resume(althing) {
    const pages = openPages(althing)
    await pages.host()
    assert.equal(await pages.call('a', 'add', 'again', { ...call, key: 'told' }), 1)
    const read = () => pages.call('a', 'read', undefined, call)
    await eventually('the tells arrive', async () => (await read()).at(-1) === 'last')
    const [first, ...rest] = await read()
    assert.deepEqual([first === large, rest], [true, ['second', 'last']])
  },
}
