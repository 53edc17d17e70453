// Instances that die, stop and hang, as the others see them; the store, the nodes that check and the instances are real processes.
import type { Althing } from 'althing'
import type { LiveSet } from 'althing/coordination'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { slack } from '../engines/slack.ts'
import { effort } from '../levels/level.ts'
import { Child, fixture, killAllChildren } from './support/child.ts'
import { eventually, pause } from './support/eventually.ts'
import { NodeCluster, timeout } from './support/node-cluster.ts'
import { removeScratchFolders } from './support/scratch-folder.ts'

let cluster: NodeCluster
let other: Althing
let live: LiveSet

beforeAll(async () => {
  cluster = await NodeCluster.start(effort(1, 3), { blocks: ['discovery'] })
  other = await cluster.open({ timeout })
  live = other.discovery.watch('api')
  await live.ready
})

afterAll(async () => {
  await other?.close()
  await killAllChildren()
  removeScratchFolders()
})

async function instance(id: string): Promise<Child> {
  const child = Child.script(fixture('service-instance'), [cluster.url, id, String(slack)], {
    env: cluster.env,
  })
  await child.event({ event: 'registered' })
  await eventually(`${id} is healthy`, () => stateOf(id) === 'healthy' || undefined)
  return child
}

const stateOf = (id: string): string | undefined =>
  live.current.instances.find((each) => each.id === id)?.health.state

const gone = (id: string): Promise<unknown> =>
  eventually(`${id} is gone`, () => stateOf(id) === undefined || undefined)

describe.concurrent('an instance', () => {
  test('that is killed is gone', async () => {
    const child = await instance('killed')
    child.signal('SIGKILL')
    await gone('killed')
  })

  test('that is stopped is gone, and back when it goes on', async () => {
    const child = await instance('stopped')
    const [before] = live.current.instances.filter(({ id }) => id === 'stopped')
    child.signal('SIGSTOP')
    await gone('stopped')
    child.signal('SIGCONT')
    await eventually('it is back', () => stateOf('stopped') === 'healthy' || undefined)
    const [after] = live.current.instances.filter(({ id }) => id === 'stopped')
    expect(after?.registrationRevision).toBeGreaterThan(before?.registrationRevision ?? Number.NaN)
    child.signal('SIGKILL')
  })

  test('whose loop is blocked for longer than its ttl stays, and is unhealthy for as long', async () => {
    const child = await instance('blocked')
    child.say(`block ${9_000 * slack}`)
    await eventually('the nodes find out', () => stateOf('blocked') === 'unhealthy' || undefined)
    await pause(4_000 * slack)
    expect(stateOf('blocked')).toBeDefined()
    await eventually('it is well again', () => stateOf('blocked') === 'healthy' || undefined)
    child.signal('SIGKILL')
  })
})
