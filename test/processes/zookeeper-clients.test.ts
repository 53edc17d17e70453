import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest'
import { reservePorts } from '../engines/servers/reserve-ports.ts'
import { zooKeeperClassPath, zooKeeperUnavailable } from '../engines/servers/zookeeper-servers.ts'
import { killAllChildren } from './support/child.ts'
import { eventually, Hopeless } from './support/eventually.ts'
import { NodeCluster } from './support/node-cluster.ts'
import { packageFolder } from './support/package-folder.ts'
import { removeScratchFolders } from './support/scratch-folder.ts'

const curatorJars = ['curator-client', 'curator-framework', 'curator-recipes', 'guava'].map(
  (name) => `/usr/share/java/${name}.jar`,
)
const hasCurator = [...curatorJars, '/usr/bin/javac'].every((file) => existsSync(file))
const unavailable = zooKeeperUnavailable()
const quickStart = ['-XX:TieredStopAtLevel=1', '-XX:+UseSerialGC']

/** A program with both of its outputs in one text. */
function start(command: string, args: readonly string[]) {
  const child = spawn(command, args, { env: { ...process.env, CLIENT_JVMFLAGS: quickStart.join(' ') } })
  const program = { input: child.stdin, output: '', ended: once(child, 'close'), hasEnded: false }
  for (const stream of [child.stdout, child.stderr])
    stream.on('data', (chunk: Buffer) => (program.output += chunk.toString()))
  child.on('close', () => (program.hasEnded = true))
  onTestFinished(() => void child.kill('SIGKILL'))
  return program
}

describe.skipIf(unavailable !== undefined)("ZooKeeper's own clients", () => {
  let cluster: NodeCluster
  let servers: string

  beforeAll(async () => {
    const ports = await reservePorts(9)
    const endpoints = ports.slice(6).map((port) => `127.0.0.1:${port}`)
    cluster = await NodeCluster.create(3, { ports })
    servers = endpoints.join(',')
    for (const [index, member] of cluster.members.entries()) {
      member.args = ['--zookeeper', endpoints[index] as string]
      member.servesHttp = false
      member.start()
    }
    await cluster.ready()
  })

  afterAll(async () => {
    await killAllChildren()
    removeScratchFolders()
  })

  test('zkCli.sh runs its usual commands', async () => {
    const commands: readonly (readonly [command: string, shows?: string])[] = [
      ['create /app hello', 'Created /app'],
      ['create -s /app/job-', 'Created /app/job-0000000000'],
      ['create -e /app/me', 'Created /app/me'],
      ['create -c /app/box', 'Created /app/box'],
      ['create -t 600000 /app/brief', 'Created /app/brief'],
      ['create /app', 'Node already exists: /app'],
      ['ls /app', '[box, brief, job-0000000000, me]'],
      ['get -w /app', '\nhello\n'],
      ['set /app again', 'type:NodeDataChanged path:/app\n'],
      ['set -v 0 /app stale', 'version No is not valid : /app'],
      ['stat /app', 'dataVersion = 1'],
      ['addWatch /app'],
      ['delete /app/box', 'type:NodeDeleted path:/app/box'],
      ['removewatches /app -a', 'WatchRemoved path:/app'],
      ['getAllChildrenNumber /app', '\n3\n'],
      ['getEphemerals /app', '[/app/me]'],
      ['sync /app', 'Sync is OK'],
      ['ls -R /app', '/app/brief\n/app/job-0000000000\n'],
      ['addauth digest ada:secret'],
      ['whoami', 'digest: ada'],
      ['setAcl /app auth::cdrwa'],
      ['getAcl /app', "'digest,'ada:"],
      ['config'],
      ['delete /app', 'Node not empty: /app'],
      ['deleteall /app'],
      ['ls /app', 'Node does not exist: /app'],
    ]
    const cli = start('/usr/share/zookeeper/bin/zkCli.sh', ['-server', servers])
    for (const [command, shows = ''] of commands) {
      cli.input.write(`${command}\n`)
      await eventually(command, () => {
        if (cli.hasEnded) throw new Hopeless(cli.output)
        return cli.output.includes(shows)
      }).catch((error: unknown) => expect.fail(`${String(error)}\n${cli.output}`))
    }
    cli.input.end('quit\n')
    await cli.ended
    expect(cli.output).not.toContain('KeeperErrorCode')
  })

  test('Curator loses no lock and no watch event in a rolling restart and a SIGKILL of the leader', async ({
    skip,
  }) => {
    skip(
      !hasCurator,
      'Curator or a JDK is not installed (Debian: libcurator-recipes-java, default-jdk-headless)',
    )
    const source = join(packageFolder, 'test/processes/fixtures/CuratorRecipes.java')
    const classPath = [zooKeeperClassPath, ...curatorJars].join(':')
    const quiet = '-Dorg.slf4j.simpleLogger.defaultLogLevel=error'
    const program = start('java', [...quickStart, quiet, '-cp', classPath, source, servers])
    const printed = (pattern: RegExp): Promise<string> =>
      eventually(`Curator prints ${pattern}`, () => {
        const found = pattern.exec(program.output)?.[0]
        if (found === undefined && program.hasEnded) throw new Hopeless(program.output)
        return found
      })
    await printed(/^ready$/m)

    for (const member of cluster.members) {
      await member.stop()
      member.start()
      await cluster.ready()
    }
    const leader = await cluster.leader()
    await leader.kill()
    await cluster.leader()
    program.input.write('\n')

    const seen = JSON.parse(await printed(/^\{.*\}$/m)) as Record<string, number>
    expect(seen).toMatchObject({ unwatched: 0, early: 0, stillLeads: true, sameSessions: true, losses: 0 })
    expect(seen.reconnections).toBeGreaterThanOrEqual(3)
    expect(seen.created).toBeGreaterThan(0)
  })
})

if (unavailable !== undefined) test("ZooKeeper's own clients", ({ skip }) => skip(unavailable))
