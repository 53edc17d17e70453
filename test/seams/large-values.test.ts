// Steps, workflows and actors' calls carry 16 MiB. The long tests run this on every engine.
import { expect, test } from 'vitest'
import { Althing } from '../../src/blocks/althing.ts'
import { eventually, withBed } from '../../src/core/block/test-bed.test-support.ts'
import { effort } from '../levels/level.ts'

const limit = 16 * 2 ** 20
const patient = { timeout: 60_000 }

/** Has so many bytes as JSON. Its characters of several bytes straddle the ends of parts. */
const textOf = (bytes: number): string => '🦊é'.repeat(500_000) + 'x'.repeat(bytes - 3_000_002)

function openEchoes({ actors }: Althing) {
  return actors.open('echoes', {
    state: { calls: 0 },
    partitions: 1,
    methods: {
      echo: (_, text: string) => text,
      make: (_, bytes: number) => textOf(bytes),
      write(self, bytes: number) {
        self.set('calls', self.state.calls + 1)
        return textOf(bytes)
      },
      calls: (self) => self.state.calls,
    },
  })
}

test('16 MiB go from a step to a child, and back to the caller', () =>
  withBed(async ({ store, world, accept }) => {
    const { workflows } = new Althing(store, world, { accept })
    const child = workflows.open('child', async (_, text: string) => text)
    const flow = workflows.open('flow', async (workflow, bytes: number) => {
      const text = await workflow.step('load', () => textOf(bytes))
      return await workflow.child('pass', child, text)
    })
    // In CI, PostgreSQL's tests carry the full size.
    const bytes = effort(3_100_000, limit)
    expect((await flow.run(bytes)) === textOf(bytes)).toBe(true)
    await expect(child.start(textOf(limit + 1))).rejects.toMatchObject({ code: 'too-large' })
    const { id } = await flow.start(limit + 1)
    await eventually(world, async () => expect((await flow.status(id)).parked).toContain(`at most ${limit}`))
  }))

test('16 MiB go to an actor and back, and one byte more fails alike near and far', () =>
  withBed(async ({ store, world, accept }) => {
    const client = () => openEchoes(new Althing(store, world, { accept }))
    const [near, far, text] = [client(), client(), textOf(limit)]
    const host = await near.host()
    const refusal = (field: string) => ({
      code: 'too-large',
      message: `${field} has ${limit + 1} bytes as JSON, but at most ${limit} are allowed`,
    })
    for (const echoes of [near, far]) {
      expect((await echoes.call('a', 'echo', text, patient)) === text).toBe(true)
      await expect(echoes.call('a', 'echo', `${text}x`)).rejects.toMatchObject(refusal('input'))
      for (const method of ['make', 'write'] as const)
        await expect(echoes.call('a', method, limit + 1)).rejects.toMatchObject(refusal('the result'))
    }
    const write = () => far.call('a', 'write', limit, { ...patient, key: 'once' })
    expect((await write()) === text).toBe(true)
    await host.close()
    await far.host()
    expect([(await write()) === text, await far.call('a', 'calls')]).toEqual([true, 1])
  }))
