// The usual commands of etcd's own tool, against three nodes.
import { join } from 'node:path'
import { open } from 'althing'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { reservePorts } from '../engines/servers/reserve-ports.ts'
import { isOnPath } from '../engines/servers/is-on-path.ts'
import { Child, killAllChildren } from './support/child.ts'
import { eventually } from './support/eventually.ts'
import { NodeCluster, world } from './support/node-cluster.ts'
import { removeScratchFolders, scratchFolder } from './support/scratch-folder.ts'

let cluster: NodeCluster
let urls: string[]
let folder: string

/** The words of `line` are the arguments. */
function start(line: string, endpoints = urls): Child {
  const patience = ['--dial-timeout=60s', '--command-timeout=60s']
  const args = [`--endpoints=${endpoints.join(',')}`, ...patience, ...line.split(' ')]
  return Child.program('etcdctl', args, { cwd: folder, env: { ETCDCTL_API: '3' } })
}

async function outputOf(child: Child): Promise<string> {
  expect((await child.ending()).code, child.errors).toBe(0)
  return child.lines.join('\n')
}

function etcdctl(line: string, endpoints = urls): Promise<string> {
  return outputOf(start(line, endpoints))
}

async function refusalOf(line: string): Promise<string | undefined> {
  const child = start(line)
  expect((await child.ending()).code).not.toBe(0)
  return /^Error: (.*)/m.exec(child.errors)?.[1]
}

function printed(child: Child, line: string): Promise<unknown> {
  return eventually(`etcdctl prints ${line}`, () => child.lines.some((each) => each.includes(line)))
}

async function revision(): Promise<number> {
  return JSON.parse(await etcdctl('get none -w json')).header.revision
}

function lineHas(name: string, count: number): Promise<unknown> {
  return eventually(
    `${count} stand in line`,
    async () => JSON.parse(await etcdctl(`get --prefix ${name}/ -w json`)).count === count,
  )
}

async function startNodes(nodes: NodeCluster): Promise<string[]> {
  const addresses = (await reservePorts(nodes.members.length)).map((port) => `127.0.0.1:${port}`)
  for (const [index, member] of nodes.members.entries()) {
    member.args = ['--etcd', addresses[index] as string]
    member.servesHttp = false
    member.start()
  }
  await nodes.ready()
  return addresses.map((address) => `http://${address}`)
}

describe.skipIf(!isOnPath('etcdctl'))('etcdctl', () => {
  beforeAll(async () => {
    folder = scratchFolder('etcdctl')
    cluster = await NodeCluster.create(3)
    urls = await startNodes(cluster)
  })

  afterAll(async () => {
    await killAllChildren()
    removeScratchFolders()
  })

  test('put, get, txn, del, watch and compaction', async () => {
    // The doors write too, when they list themselves, so only the put can tell its revision.
    const from = JSON.parse(await etcdctl('put fruit/a apple -w json')).header.revision
    const watch = start(`watch --prefix fruit/ --rev ${from}`)
    const txn = start('txn')
    txn.say('value("fruit/a") = "apple"\n\nput fruit/b banana\n\nput fruit/b none\n')
    expect(await outputOf(txn)).toMatch(/^SUCCESS/)
    expect(await etcdctl('get --prefix fruit/ --order DESCEND')).toBe('fruit/b\nbanana\nfruit/a\napple')
    expect(await etcdctl('del fruit/a')).toBe('1')
    await eventually('the watch has three events', () => watch.lines.length === 9)
    expect(watch.lines.join(' ')).toBe('PUT fruit/a apple PUT fruit/b banana DELETE fruit/a ')
    await watch.kill()
    expect(await etcdctl(`get fruit/a --rev ${from + 1}`)).toBe('fruit/a\napple')
    await etcdctl(`compaction ${await revision()}`)
    expect(await refusalOf(`get fruit/a --rev ${from}`)).toMatch(/has been compacted/)
  })

  test('lease', async () => {
    const id = (await etcdctl('lease grant 600')).split(' ')[1]
    await etcdctl(`put leased yes --lease ${id}`)
    expect(await etcdctl(`lease keep-alive --once ${id}`)).toBe(`lease ${id} keepalived with TTL(600)`)
    expect(await etcdctl(`lease timetolive --keys ${id}`)).toMatch(/TTL\(600s\).*keys\(\[leased\]\)/)
    expect(await etcdctl('lease list')).toContain(id)
    await etcdctl(`lease revoke ${id}`)
    expect(await etcdctl('get leased')).toBe('')
  })

  test('member list, endpoint, defrag, alarm and move-leader', async () => {
    const one = urls.slice(0, 1)
    const members = await eventually('every door is listed', async () => {
      const listed = await etcdctl('member list', one)
      return urls.every((url) => listed.includes(url)) && listed.split('\n')
    })
    expect(members[2]).toBe(`3, started, node-3, althing://${cluster.member(3).address}, ${urls[2]}, false`)
    expect(JSON.parse(await etcdctl('endpoint health --cluster -w json', one))).toMatchObject(
      urls.map(() => ({ health: true })),
    )
    const hashes = (await etcdctl(`endpoint hashkv --cluster --rev ${await revision()}`, one)).split('\n')
    expect(hashes).toEqual(urls.map((url) => `${url}, ${hashes[0]?.split(', ')[1]}`))
    expect((await etcdctl('defrag --cluster', one)).match(/Finished/g)).toHaveLength(3)
    expect(await etcdctl('alarm list')).toBe('')
    expect(await etcdctl('alarm disarm')).toBe('')
    const { id } = await cluster.follower()
    await etcdctl(`move-leader ${id}`)
    const [{ Status }] = JSON.parse(await etcdctl('endpoint status -w json', [urls[id - 1] as string]))
    expect(Status).toMatchObject({ header: { member_id: id }, leader: id })
  })

  test('lock and elect, through a SIGKILL of the leader', async () => {
    const [holder, mayor] = [start('lock --ttl 600 door'), start('elect town ann')]
    await Promise.all([printed(holder, 'door/'), printed(mayor, 'ann')])
    const leader = await cluster.leader()
    await leader.kill()
    await cluster.leader()
    leader.start()
    await cluster.ready()
    const [waiter, rival, listener] = [
      start('lock door echo mine'),
      start('elect town bob'),
      start('elect --listen town'),
    ]
    await Promise.all([lineHas('door', 2), lineHas('town', 2), printed(listener, 'ann')])
    expect([waiter.lines, rival.lines]).toEqual([[], []])
    for (const child of [holder, mayor]) child.signal('SIGINT')
    expect(await outputOf(waiter)).toBe('mine')
    await Promise.all([printed(rival, 'bob'), printed(listener, 'bob')])
    await Promise.all([rival.kill(), listener.kill()])
  })

  test('user, role and auth; and snapshot save gives a file that althing restore takes', async () => {
    const film = Buffer.alloc(1_500_000, 'frames')
    {
      await using althing = await open(cluster.url, { world, timeout: '120s' })
      await althing.files.write('/film', film)
    }
    for (const line of [
      'user add root:root-secret',
      'user add app:app-secret',
      'role add shop',
      'role grant-permission shop readwrite shop/ --prefix',
      'user grant-role app shop',
      'auth enable',
    ])
      await etcdctl(line)
    const [root, app] = ['--user root:root-secret', '--user app:app-secret']
    expect(await etcdctl(`${app} put shop/open yes`)).toBe('OK')
    expect(await refusalOf(`${app} get fruit/b`)).toBe('etcdserver: permission denied')
    expect(await refusalOf('get shop/open')).toBe('etcdserver: user name is empty')
    expect(await etcdctl(`${root} user list`)).toBe('app\nroot')
    expect(await etcdctl(`${root} role get shop`)).toContain('[shop/, shop0) (prefix shop/)')
    await etcdctl(`${root} snapshot save saved.db`, urls.slice(0, 1))
    await cluster.stop()

    const ports = await reservePorts(2)
    const restore = ['restore', 'saved.db', '--data', 'new', '--members', `1=127.0.0.1:${ports[0]}`, '--json']
    const { clusterId } = JSON.parse(
      (await outputOf(Child.command(restore, { cwd: folder }))).split('\n').at(-1) ?? '',
    )
    cluster = await NodeCluster.create(1, { cluster: clusterId, folder: join(folder, 'new'), ports })
    const [port] = await reservePorts(1)
    cluster.member(1).start({ args: ['--etcd', `127.0.0.1:${port}`] })
    urls = [`http://127.0.0.1:${port}`]
    const reading = await eventually('the restored node answers', async () => {
      const child = start(`${app} get shop/open`)
      return (await child.ending()).code === 0 && child
    })
    expect(reading.lines).toEqual(['shop/open', 'yes'])
    await etcdctl(`${root} auth disable`)
    await using restored = await open(cluster.url, { world, timeout: '120s' })
    expect(film.equals(await restored.files.read('/film'))).toBe(true)
  })
})
