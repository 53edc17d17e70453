// Moving in: a real ZooKeeper that is written to all the time, and is killed once, by a command that is killed again and again.
import { afterAll, expect, test } from 'vitest'
import { reservePorts } from '../engines/servers/reserve-ports.ts'
import { ZooKeeperServers, zooKeeperUnavailable } from '../engines/servers/zookeeper-servers.ts'
import { createFlags, ZooKeeperSession } from '../engines/servers/zookeeper-session.ts'
import { Child, killAllChildren } from './support/child.ts'
import { eventually, pause } from './support/eventually.ts'
import { world } from './support/node-cluster.ts'
import { removeScratchFolders, scratchFolder } from './support/scratch-folder.ts'

afterAll(async () => {
  await killAllChildren()
  removeScratchFolders()
})

/** Sets, creates and deletes until told to stop, over as many sessions as it takes. */
async function write(address: string, isStopped: () => boolean): Promise<void> {
  for (let count = 0; !isStopped(); await pause(20)) {
    const session = await ZooKeeperSession.open({ world, address }).catch(() => undefined)
    while (session?.client.lost.aborted === false && !isStopped()) {
      const parent = `/app/p${++count % 20}`
      // Some fail: the node is missing, or the server is.
      await Promise.allSettled([
        session.set(`${parent}/n${count % 50}`, String(count)),
        session.create(`${parent}/s`, '', createFlags.sequential),
        session.delete(`${parent}/n${(count * 13) % 47}`),
        pause(10),
      ])
    }
    await session?.client.close()
  }
}

test.skipIf(zooKeeperUnavailable() !== undefined)(
  'nothing is lost and nothing comes back, wherever the command or ZooKeeper was killed',
  async ({ onTestFinished }) => {
    const servers = await ZooKeeperServers.start({ members: 1 })
    onTestFinished(() => servers.stop())
    const address = servers.addresses[0] as string
    const [own, http, endpoint] = (await reservePorts(3)).map((port) => `127.0.0.1:${port}`) as [
      string,
      string,
      string,
    ]
    const place = ['--id', '1', '--members', `1=${own}`, '--data', scratchFolder('from-zookeeper')]
    Child.command(['node', ...place, '--http', http, '--zookeeper', endpoint])
    const next = await eventually('the door opens', () => ZooKeeperSession.open({ world, address: endpoint }))
    const migrate = (...flags: string[]): Child =>
      Child.command(['migrate', `zookeeper://${address}/app`, `althing://${own}`, ...flags])
    const says = (run: Child, text: RegExp) =>
      eventually(`the command says ${text}`, () => text.exec(run.errors) ?? undefined)

    const filler = await ZooKeeperSession.open({ world, address })
    const parents = Array.from({ length: 20 }, (_, n) => `/app/p${n}`)
    const leaves = parents.flatMap((parent) => Array.from({ length: 50 }, (_, n) => `${parent}/n${n}`))
    await Promise.all(['/app', ...parents, ...leaves].map((path) => filler.create(path, path)))
    await filler.client.close()
    let isStopped = false
    const writing = write(address, () => isStopped)
    for (const ms of [0, 30, 100, 300]) {
      const run = migrate()
      await says(run, /Copying the nodes/)
      await pause(ms)
      run.signal('SIGKILL')
      await run.ended
    }
    const run = migrate()
    await says(run, /All nodes are copied/)
    await servers.kill(0)
    await servers.restart(0)
    await says(run, /Connecting again[^]*All nodes are copied/)
    await pause(300)
    isStopped = true
    await writing

    // The hand-over would mend any difference: first see that following alone has left none.
    const old = await ZooKeeperSession.open({ world, address })
    const moved = await old.dump('/app')
    await eventually('the copy has caught up', async () => {
      expect(await next.dump('/')).toMatchObject({ ...moved, '/': expect.anything() })
      return true
    })
    run.signal('SIGINT')
    expect(await run.ended).toMatchObject({ code: 0 })
    const last = migrate('--cut-over', '--json')
    expect(await last.ended).toMatchObject({ code: 0 })
    expect(JSON.parse(last.lines.join(''))).toMatchObject({ keys: Object.keys(moved).length, passes: 1 })
    const { '/': _root, ...below } = await next.dump('/')
    expect({ ...below, '/': moved['/'] }).toEqual(moved)
    const name = await old.create('/app/p3/s', '', createFlags.sequential)
    expect(`/app${await next.create('/p3/s', '', createFlags.sequential)}`).toBe(name)
    await Promise.all([old.client.close(), next.client.close()])
  },
)
