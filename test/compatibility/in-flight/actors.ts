import assert from 'node:assert/strict'
import type { Althing } from 'althing'
import { eventually } from '../../processes/support/eventually.ts'
import { awkwardKeys, century, type Scenario } from './scenario.ts'

const call = { timeout: '1m' } as const

/** The old release fails every `deliver`, which leaves a dead letter. */
async function hostDiaries({ actors }: Althing, name: string, writer: 'old' | 'new') {
  const diaries = actors.open(name, {
    partitions: 4,
    state: { visits: 0 },
    version: 2,
    migrate: () => assert.fail('the stored version was lost'),
    attempts: 1,
    methods: {
      fill(self) {
        self.set('visits', 1)
        self.list<string>('days').push('trimmed', ...awkwardKeys)
        self.map<number>('words').set('cleared', -1)
        self.timers.set('anniversary', { after: century, method: 'note', input: 'timer' })
      },
      tidy(self) {
        self.list('days').keepLast(awkwardKeys.length)
        self.map('words').clear()
        for (const [i, key] of awkwardKeys.entries()) self.map<number>('words').set(key, i)
      },
      note: (self, text: string) => self.list<string>('days').push(text),
      deliver(self, text: string) {
        assert.equal(writer, 'new')
        self.list<string>('days').push(text)
      },
      send: (self, to: string) => self.tell(to, 'deliver', 'letter'),
      days: (self) => self.list<string>('days').slice(),
      read: async (self) => [self.state.visits, await self.map('words').entries(), await self.timers.list()],
    },
  })
  await diaries.host()
  return diaries
}

/** Lists, maps, timers, a state version and a dead letter. With `homes`, they are moved there halfway. */
export function diariesIn(name: string, homes?: readonly string[]): Scenario<readonly unknown[]> {
  return {
    async begin(althing) {
      const diaries = await hostDiaries(althing, name, 'old')
      for (const id of awkwardKeys) await diaries.call(id, 'fill', undefined, call)
      if (homes !== undefined) await diaries.setHomes(homes)
      for (const id of awkwardKeys) await diaries.call(id, 'tidy', undefined, call)
      await diaries.call('7', 'send', 'größe', call)
      await eventually('the tell fails', async () => (await diaries.deadLetters())[0])
      return await Promise.all(awkwardKeys.map((id) => diaries.call(id, 'read', undefined, call)))
    },
    async resume(althing, contents) {
      const diaries = await hostDiaries(althing, name, 'new')
      for (const [i, id] of awkwardKeys.entries()) {
        assert.equal(
          JSON.stringify(await diaries.call(id, 'read', undefined, call)),
          JSON.stringify(contents[i]),
        )
        await diaries.skipTime(id, century)
        assert.deepEqual(await diaries.call(id, 'days'), [...awkwardKeys, 'timer'])
      }
      for (const { id } of await diaries.deadLetters()) await diaries.replayDeadLetter(id)
      await eventually(
        'the letter arrives',
        async () => (await diaries.call('größe', 'days')).at(-1) === 'letter',
      )
    },
  }
}

async function hostAlarms({ actors }: Althing, ring: (input: string) => unknown) {
  const alarms = actors.open('alarms', {
    partitions: 1,
    state: {},
    methods: {
      set: (self) => self.timers.set('ring', { every: '1s', input: 'größe' }),
      ring: (_, input: string) => void ring(input),
    },
  })
  await alarms.host()
  return alarms
}

/** Nobody calls the actor, so the host must find it in the index of due timers. */
export const dueTimer: Scenario = {
  async begin(althing) {
    await (await hostAlarms(althing, () => {})).call('7', 'set', undefined, call)
  },
  async resume(althing) {
    const rings: string[] = []
    await hostAlarms(althing, (input) => rings.push(input))
    assert.equal(await eventually('the timer fires', () => rings[0]), 'größe')
  },
}
