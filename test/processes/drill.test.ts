// The operator's worst days, on real processes under load. Each test follows a section of a page in docs/operations.
import { rmSync } from 'node:fs'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { open } from 'althing'
import { afterEach, expect, test } from 'vitest'
import { reservePorts } from '../engines/servers/reserve-ports.ts'
import { audit, MixedLoad } from './fire/mixed-load.ts'
import { Child, killAllChildren } from './support/child.ts'
import { eventually } from './support/eventually.ts'
import { type ClusterMember, NodeCluster } from './support/node-cluster.ts'
import { buildPreviousRelease } from './support/previous-release.ts'
import { removeScratchFolders, scratchFolder } from './support/scratch-folder.ts'
import { SmallDisk } from './support/small-disk.ts'

const MiB = 2 ** 20

afterEach(async () => {
  await killAllChildren()
  removeScratchFolders()
})

/** An operator's terminal, with a working folder of its own. */
class Terminal {
  url: string
  readonly #cwd = scratchFolder('operator')

  constructor(url: string) {
    this.url = url
  }

  /** Runs `althing LINE`, and resolves with its exit code and all its output. */
  async attempt(line: string): Promise<{ code: number | null; text: string }> {
    const child = this.#start(line)
    const { code } = await child.ending()
    return { code, text: `${child.lines.join('\n')}\n${child.errors}` }
  }

  async run(line: string): Promise<string> {
    const { code, text } = await this.attempt(line)
    expect(code, `althing ${line}\n${text}`).toBe(0)
    return text
  }

  /** Starts the nodes with the commands that an earlier one printed. */
  async paste(text: string): Promise<void> {
    const lines = text.match(/(?<=althing )(node --|join althing-join).*/g) ?? []
    expect(lines, text).not.toEqual([])
    await Promise.all(lines.map((line) => this.#start(line).event({ event: 'listening' })))
  }

  async healthy(): Promise<void> {
    await eventually('status finds nothing wrong', () => this.run('status'))
  }

  /** Restores `file` on new machines, one by one, and turns to the new cluster. */
  async restore(file: string, size: number): Promise<void> {
    const addresses = await freeAddresses(size)
    const members = addresses.map((address, i) => `${i + 1}=${address}`).join(',')
    for (let id = 1; id <= size; id++) {
      const machine = size === 1 ? '' : ` --cluster-id restored --id ${id}`
      await this.paste(
        await this.run(`restore ${file} --members ${members} --data ./restored-${id}${machine}`),
      )
    }
    this.url = `althing://${addresses.join(',')}`
    await this.healthy()
  }

  #start(line: string): Child {
    return Child.command(line.trim().split(/ +/), { cwd: this.#cwd, env: { ALTHING_URL: this.url } })
  }
}

async function freeAddresses(count: number): Promise<string[]> {
  return (await reservePorts(count)).map((port) => `127.0.0.1:${port}`)
}

async function lose(members: readonly ClusterMember[]): Promise<void> {
  await Promise.all(members.map((member) => member.kill()))
  for (const { dataFolder } of members) rmSync(dataFolder, { recursive: true })
}

test('a full disk: growth is refused, and making room is all it takes', async ({ skip }) => {
  using disk = SmallDisk.mount(900 * MiB)
  if (disk === undefined) return skip('this user cannot mount a tmpfs')
  // Replicas grow alike, so their disks fill together.
  const cluster = await NodeCluster.create(3, { folder: join(disk.folder, 'data') })
  for (const member of cluster.members) member.start()
  await cluster.ready()
  const terminal = new Terminal(cluster.url)
  await using load = await MixedLoad.start(cluster.url)
  await load.served()

  disk.fill(100 * MiB)
  for (const refused of ['keys', 'jobs', 'messages', 'files'])
    await eventually(`${refused} are refused`, () =>
      load.failures.some(({ kind, code }) => kind === refused && code === 'no-space'),
    )
  expect((await terminal.attempt('doctor --json')).text).toContain(
    '"check":"disk-space","severity":"problem"',
  )
  await terminal.run('backup all.bak --all')
  disk.makeRoom()
  await load.served()

  disk.fill(0)
  const failures = load.failures.length
  await eventually('writes fail', () => load.failures.length > failures + 10)
  // A machine reboots while no byte is free. Its node may start, or say why it cannot.
  await cluster.member(1).kill()
  const rebooted = cluster.member(1).start()
  await eventually(
    'it starts or ends',
    () => !rebooted.isRunning || rebooted.events.some(({ event }) => event === 'listening'),
  )
  disk.makeRoom()
  await eventually('the nodes that stopped are started', async () => {
    for (const member of cluster.members.filter(({ isUp }) => !isUp)) {
      expect(member.process.errors).toMatch(/node-failed|disk-failed/)
      member.start()
    }
    return await terminal.run('status')
  })
  await load.served()
  await load.stop()
  await audit(cluster.url, load.receipts())
  await terminal.run('check replicas')
})

test('a lost quorum: the last node becomes a new cluster of three', async () => {
  const cluster = await NodeCluster.startInsecure(3)
  const terminal = new Terminal(cluster.url)
  await using load = await MixedLoad.start(cluster.url)
  await load.served(10)
  // The last writes may be missing on a follower. These have time to reach it.
  const receipts = load.receipts()
  await load.served(10)
  const survivor = await cluster.follower()
  await lose(cluster.members.filter((member) => member !== survivor))

  const stopped = load.stop()
  await eventually('status tells', async () => /quorum/.test((await terminal.attempt('status')).text))
  await terminal.run(`backup rest.bak --all --serializable --node ${survivor.id}`)
  await survivor.stop()
  await terminal.restore('rest.bak', 1)
  for (const address of await freeAddresses(2)) {
    await terminal.paste(await terminal.run(`member add --address ${address}`))
    await terminal.healthy()
  }
  await audit(terminal.url, receipts)
  await terminal.run('check replicas')
  await stopped
})

test('all machines lost: the backup has every write acknowledged before it', async () => {
  const cluster = await NodeCluster.startInsecure(3)
  const terminal = new Terminal(cluster.url)
  await using load = await MixedLoad.start(cluster.url)
  await terminal.run('group create billing')
  await terminal.run(`put invoice paid --url ${cluster.url}/billing`)
  await load.served(10)
  const receipts = load.receipts()
  await terminal.run('backup all.bak --all')
  await load.stop()
  await lose(cluster.members)

  await terminal.run('backup verify all.bak')
  await terminal.restore('all.bak', 3)
  await audit(terminal.url, receipts)
  expect(await terminal.run(`get invoice --url ${terminal.url}/billing`)).toContain('paid')
  await terminal.run('check replicas')
})

test('a rolling upgrade: applications of both releases go on, and lose nothing', async ({ skip }) => {
  const release = await buildPreviousRelease(scratchFolder('release'))
  if ('missing' in release) return skip(release.missing)
  const old = (await import(pathToFileURL(release.entry).href)) as { readonly open: typeof open }
  const cluster = await NodeCluster.startInsecure(3, { script: release.command })
  const terminal = new Terminal(cluster.url)
  await using load = await MixedLoad.start(cluster.url, [old.open, open])
  await load.served()

  let backedUp = load.receipts()
  for (const member of cluster.members) {
    // Scheduled backups go on. The last one is of a cluster with both releases.
    backedUp = load.receipts()
    await terminal.run(`backup before-${member.id}.bak --all`)
    await terminal.run(`drain ${member.id}`)
    await member.stop()
    member.start()
    await member.ready()
    await terminal.healthy()
    await load.served()
    await terminal.run('check replicas')
  }
  await load.stop()
  await audit(cluster.url, load.receipts())
  expect(load.failures).toEqual([])

  await lose(cluster.members)
  await terminal.restore('before-3.bak', 1)
  await audit(terminal.url, backedUp)
})
