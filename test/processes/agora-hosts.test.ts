// Each server, worker, gateway and load generator has its own host.
import { expect, test } from 'vitest'
import type { LoadSummary } from '../../apps/agora/src/load/load-report.ts'
import { kafka, postgresOn, postgresUrl } from '../hosts/outside-servers.ts'
import { namespacesUnavailable, PrivateNetwork } from '../hosts/private-network.ts'
import { agoraScript, built, type Child, command } from './support/child.ts'
import { eventually } from './support/eventually.ts'

const servers = postgresOn(['main', 'pg2', 'pg3', 'pg4'])
const workers = ['worker1', 'worker2']
const gateway = 'http://gateway:7480'
const env = {
  AGORA_STORE: postgresUrl('main'),
  AGORA_LOG: 'kafka://kafka:9092',
  ALTHING_URL: postgresUrl('main'),
  ALTHING_HOMES: servers.hosts
    .slice(1)
    .map((name) => `${name}=${postgresUrl(name)}`)
    .join(' '),
}

const node = (script: string, flags: string): string[] => [process.execPath, script, ...flags.split(' ')]

/** Resolves with the workers, once they serve on two homes. */
async function deploy(network: PrivateNetwork): Promise<Child[]> {
  await Promise.all([servers.install(network), kafka.install(network)])
  await network.host('load').run(node(agoraScript('populate'), '--agents 2000'), env)
  const started = workers.map((name) =>
    network
      .host(name)
      .start(node(agoraScript('worker'), `--id ${name} --listen ${name}:8080 --actors-ttl 10`), env),
  )
  await Promise.all(started.map((worker) => worker.event({ event: 'ready' })))
  await network.host('load').run(node(command, 'actors add-home agora pg2'), env)
  const flags = 'gateway --service agora --actor agora --listen 0.0.0.0:7480 --insecure'
  await network.host('gateway').start(node(command, flags), env).event({ event: 'listening' })
  return started
}

/** The number of agents that each server stores. */
function storedAgents(network: PrivateNetwork, names: readonly string[]): Promise<number[]> {
  const count = (name: string) =>
    network
      .host('load')
      .run(node(command, 'get /agora/agents/ --prefix --limit 5000'), { ALTHING_URL: postgresUrl(name) })
  return Promise.all(names.map((name) => count(name).then((text) => text.split('tokenHash').length - 1)))
}

test('Agora grows from two PostgreSQL servers to four under load, survives the loss of one, and loses no write', {
  tags: 'long',
}, async ({ skip, onTestFinished, onTestFailed }) => {
  skip(namespacesUnavailable() !== undefined, namespacesUnavailable())
  const network = await PrivateNetwork.start([
    ...servers.hosts,
    ...kafka.hosts,
    ...workers,
    'gateway',
    'load',
  ])
  onTestFinished(() => network.close())
  const started = await deploy(network)
  onTestFailed(() => void process.stderr.write(started.map(({ errors }) => errors.slice(-5_000)).join('\n')))
  const host = network.host('load')
  const flags = `--url ${gateway} --agents 2000 --rate 50 --seconds 0 --json`
  const load = host.start([
    'sh',
    '-c',
    'echo $$ > load.pid; exec "$@"',
    'sh',
    ...node(agoraScript('load'), flags),
  ])
  const witness = host.start(node(built('test/hosts/agora-witness.js'), gateway))
  const moreRounds = () => witness.event({ round: witness.events.length + 2 })
  await moreRounds()

  const grow = node(command, 'actors add-home agora pg3 pg4')
  const growing = host.start(grow, env)
  await eventually('the first agents have moved', async () => (await storedAgents(network, ['pg3']))[0] !== 0)
  await network.powerOff('pg2')
  const wasGrowing = growing.isRunning
  await network.replace('pg2')
  await servers.start(network, 'pg2')
  if ((await growing.ending()).code !== 0) await host.run(grow, env)
  await moreRounds()

  witness.say('stop')
  const witnessed = await witness.event({ isChecked: true })
  host.shell('kill $(cat load.pid)')
  const { audit, errorShare, pushSample, writes } = (await load.event({
    agents: 2_000,
  })) as unknown as LoadSummary
  const stored = await storedAgents(network, servers.hosts)
  process.stdout.write(
    `${JSON.stringify({ wasGrowing, stored, witnessed, writes, errorShare, pushSample, audit })}\n`,
  )
  expect(audit).toMatchObject({ lost: 0, doubled: 0, unanswered: 0 })
  expect(Math.min(audit.posts, audit.follows)).toBeGreaterThan(0)
  expect(stored.reduce((sum, count) => sum + count)).toBe(2_025)
  expect(Math.min(...stored)).toBeGreaterThan(400)
})
