// The life of a cluster on each platform, with the commands, probes and signals that its files and its page give.
import { readdirSync, readFileSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { type Althing, open } from 'althing'
import { afterAll, describe, expect, test } from 'vitest'
import type { Child } from '../support/child.ts'
import { eventually, Hopeless, pause } from '../support/eventually.ts'
import { removeScratchFolders } from '../support/scratch-folder.ts'
import { chartDeployment, helm } from './chart.ts'
import { composeDeployment, dockerCompose } from './compose.ts'
import { type DeployedNode, type Deployment, findProgram, missing, present } from './deployment.ts'
import { busybox, Stage } from './stage.ts'
import { unitsDeployment } from './units.ts'

const dataFolder = '/var/lib/althing/node'

/** Does what an operator and the platform do. */
class Cluster {
  readonly deployment: Deployment
  readonly stage: Stage
  readonly first: DeployedNode
  readonly last: DeployedNode
  token = ''
  readonly #running = new Map<string, Child>()

  constructor(deployment: Deployment, stage: Stage) {
    this.deployment = deployment
    this.stage = stage
    this.first = present(deployment.nodes[0], 'node')
    this.last = present(deployment.nodes.at(-1), 'node')
  }

  start(node: DeployedNode): Child {
    const child = this.stage.start(node)
    this.#running.set(node.host, child)
    return child
  }

  childOf({ host }: DeployedNode): Child {
    return present(this.#running.get(host), host)
  }

  async ready(nodes = this.deployment.nodes): Promise<void> {
    for (const node of nodes) await this.stage.untilPasses(node, this.childOf(node), node.readiness)
  }

  async restart(node: DeployedNode): Promise<void> {
    expect(await this.stage.stop(node, this.childOf(node))).toBe(0)
    this.start(node)
    await this.ready([node])
  }

  async loseVolume(node: DeployedNode): Promise<void> {
    await this.childOf(node).kill()
    rmSync(this.stage.local(node, '/var/lib/althing'), { recursive: true })
  }

  /** Runs a line of shell beside the first node. */
  shell(line: string): Promise<string> {
    const env = { ...this.#clientEnv, ...this.first.env, ALTHING_TOKEN: this.token }
    return this.stage.run({ ...this.first, argv: ['sh', '-c', line], env })
  }

  open(): Promise<Althing> {
    const { ALTHING_URL: url, ALTHING_SECRET_FILE: file } = { ...this.#clientEnv, ...this.first.env }
    const secret = readFileSync(this.stage.local(this.first, file), 'utf8')
    return open(this.stage.local(this.first, url), { secret, token: this.token, timeout: '2m' })
  }

  /** For a platform that gives its nodes none. */
  get #clientEnv(): Record<'ALTHING_URL' | 'ALTHING_SECRET_FILE', string> {
    const addresses = this.deployment.nodes.map(({ host }) => `${host}:7400`)
    return {
      ALTHING_URL: `althing://${addresses.join(',')}`,
      ALTHING_SECRET_FILE: '/etc/althing/cluster.secret',
    }
  }
}

const tokenIn = (text: string): string => present(/alt_[\w-]+/.exec(text), `token in ${text}`)[0]

async function startsOneByOne(cluster: Cluster): Promise<void> {
  const { stage, first, deployment } = cluster
  await stage.run(deployment.setup)
  const child = cluster.start(first)
  await child.event({ event: 'listening' })
  if (first.liveness !== undefined) expect(await stage.passes(first, first.liveness)).toBe(true)
  // The probe of systemd waits instead of failing.
  expect(await Promise.race([stage.passes(first, first.readiness), pause(500)])).not.toBe(true)
  for (const node of deployment.nodes.slice(1)) cluster.start(node)
  await cluster.ready()
}

async function needsConsoleToken(cluster: Cluster): Promise<void> {
  const url = cluster.stage.local(cluster.first, 'http://127.0.0.1:7500/api/v1/kv')
  const [command] = present(
    /cat \S+console\.token/.exec(cluster.deployment.page),
    'command that shows the token',
  )
  const headers = { authorization: `Bearer ${await cluster.shell(command)}` }
  expect([(await fetch(url)).status, (await fetch(url, { headers })).status]).toEqual([401, 200])
}

/** By the page. Resolves with the token for backups. */
async function signsIn(cluster: Cluster): Promise<string> {
  const commands = cluster.deployment.page.match(/althing access (enable|role|user|token).*/g)
  const [enable, ...others] = present(commands, 'first sign-in')
  cluster.token = tokenIn(await cluster.shell(enable))
  return tokenIn(await cluster.shell(others.join(' && ')))
}

async function restartsUnderWrites(cluster: Cluster): Promise<void> {
  await using althing = await cluster.open()
  const load = { written: 0, isOver: false }
  const writing = (async () => {
    for (; !load.isOver; await pause(20)) await althing.store.put(`item/${++load.written}`, 'x')
  })()
  const restarting = (async () => {
    for (const node of cluster.deployment.nodes.toReversed()) await cluster.restart(node)
  })()
  await Promise.all([writing, restarting.finally(() => (load.isOver = true))])
  expect((await althing.store.list('item/')).count).toBe(load.written)
  await althing.store.put('written', load.written)
}

async function replacesLostNode(cluster: Cluster): Promise<void> {
  const { stage, last, deployment } = cluster
  await cluster.loseVolume(last)
  const empty = cluster.start(last)
  expect((await empty.ending()).code).toBe(1)
  expect(empty.errors).toContain('althing member replace 3')
  const invitation = await eventually('the cluster misses the node', () =>
    cluster.shell(`althing member replace 3 --address ${last.host}:7400`),
  )
  await cluster.loseVolume(last)
  stage.write(last, deployment.joinFile, `${present(/althing-join-\S+/.exec(invitation), 'token')[0]}\n`)
  expect(await cluster.start(last).event({ event: 'listening' })).toMatchObject({ id: 4 })
  await cluster.ready()
  await eventually('the new node votes', async () =>
    /^ *4 .* (voter|leader) /m.test(await cluster.shell('althing member list')),
  )
  rmSync(stage.local(last, deployment.joinFile))
  await cluster.restart(last)
  expect(await cluster.childOf(last).event({ event: 'listening' })).toMatchObject({ id: 4 })
}

/** Resolves with the newest file. */
async function takesBackups({ stage, deployment }: Cluster, token: string): Promise<string> {
  const backup = deployment.backup(token)
  let child = stage.start(backup)
  await eventually('a backup is deleted', async () => {
    if (child.errors.includes('althing:')) throw new Hopeless(child.errors)
    if (!child.isRunning) expect((await child.ended).code).toBe(0)
    if (child.lines.some((line) => line.startsWith('Deleted '))) return true
    if (!child.isRunning) child = stage.start(backup)
    return false
  })
  await child.kill()
  const mount = Object.keys(backup.volumes).find((path) => path.includes('backups'))
  const folder = stage.local(backup, present(mount, 'volume for backups'))
  const names = readdirSync(folder).sort()
  expect(names).toHaveLength(2)
  return join(folder, present(names[1], 'backup'))
}

async function restores(cluster: Cluster, file: string): Promise<void> {
  const { stage, deployment } = cluster
  const { nodes, restoring = nodes, page } = deployment
  const [command] = present(/althing restore - [^'<]+/.exec(page), 'command that restores')
  for (const node of nodes) await cluster.loseVolume(node)
  for (const node of restoring) {
    const init = node.init && stage.start(node.init)
    const place = node.init ?? node
    stage.write(place, '/var/lib/althing/input', readFileSync(file))
    if (init !== undefined) expect(await Promise.race([init.ended, pause(200)])).toBeUndefined()
    await stage.run({ ...place, argv: ['sh', '-c', `${command} < /var/lib/althing/input`] })
    if (init !== undefined) expect((await init.ending()).code).toBe(0)
    expect(readdirSync(stage.local(node, dataFolder))).toEqual(['store'])
    cluster.start(node)
  }
  await cluster.ready()
  await using althing = await cluster.open()
  expect((await althing.store.list('item/')).count).toBe((await althing.store.get('written'))?.value)
  await althing.store.put('after', 'the restore')
}

afterAll(removeScratchFolders)

describe.concurrent.each([
  { name: 'the Helm chart', deploy: chartDeployment, lack: missing({ helm, busybox }) },
  {
    name: 'the Compose file',
    deploy: composeDeployment,
    lack: missing({ 'docker-compose': dockerCompose, busybox }),
  },
  {
    name: 'the systemd units',
    deploy: unitsDeployment,
    lack: missing({ curl: findProgram('curl'), busybox }),
  },
])('a node of $name', ({ deploy, lack }) => {
  test('waits alone for a quorum, restarts node by node, is replaced, and comes back from a backup', async ({
    skip,
    onTestFinished,
  }) => {
    skip(lack !== undefined, lack)
    const deployment = deploy()
    const cluster = new Cluster(deployment, await Stage.create(deployment.nodes))
    onTestFinished(() => cluster.stage.close())
    await startsOneByOne(cluster)
    if (deploy === composeDeployment) await needsConsoleToken(cluster)
    const token = await signsIn(cluster)
    await restartsUnderWrites(cluster)
    await replacesLostNode(cluster)
    await restores(cluster, await takesBackups(cluster, token))
  })
})
