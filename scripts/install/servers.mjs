// The outside programs that some tests and benchmarks drive: found on PATH, or installed from Debian's packages where this
// process may. What Debian lacks comes into the cache folder: from conda-forge, where micromamba is, or from Maven Central.
import { accessSync, constants, existsSync, readdirSync, renameSync } from 'node:fs'
import path from 'node:path'
import { capture, during } from '../run.mjs'
import { inTree } from '../tree.mjs'

export const programs = [
  { command: 'etcd', debianPackage: 'etcd-server', for: 'etcd, as an engine and as a peer' },
  { command: 'etcdctl', debianPackage: 'etcd-client', for: "etcd's own tool at the front door" },
  {
    command: 'postgres',
    debianPackage: 'postgresql',
    within: '/usr/lib/postgresql',
    for: 'PostgreSQL, as an engine',
  },
  { command: 'mariadbd', debianPackage: 'mariadb-server-core', for: 'the outbox and inbox on MySQL' },
  { command: 'pgbouncer', debianPackage: 'pgbouncer', for: 'PostgreSQL behind a pooler' },
  { command: 'redis-server', debianPackage: 'redis-server', for: 'Redis, as an engine' },
  {
    command: 'h2load',
    debianPackage: 'nghttp2-client',
    for: 'etcd through a native client, and the HTTP API, in benchmarks',
  },
  { command: 'nats-server', debianPackage: 'nats-server', for: 'NATS JetStream, as an engine and as a peer' },
  { command: 'mvn', debianPackage: 'maven', for: 'downloading Kafka' },
  {
    command: 'kafka',
    pom: 'test/engines/servers/kafka-pom.xml',
    file: inTree('.cache', 'kafka'),
    for: 'Apache Kafka, as an engine of topics',
  },
  { command: 'rabbitmq-server', debianPackage: 'rabbitmq-server', for: 'RabbitMQ, behind a bridge' },
  {
    command: 'zkServer.sh',
    debianPackage: 'zookeeper',
    file: '/usr/share/zookeeper/bin/zkServer.sh',
    for: 'ZooKeeper, as a source of migrations and as a peer',
  },
  {
    command: 'curator',
    debianPackage: 'libcurator-recipes-java',
    file: '/usr/share/java/curator-recipes.jar',
    for: "Curator, as a client of ZooKeeper's protocol",
  },
  { command: 'javac', debianPackage: 'default-jdk-headless', for: 'the program that drives Curator' },
  { command: 'weed', condaPackage: 'seaweedfs', for: 'S3, as an engine of blobs' },
  { command: 'minio', condaPackage: 'minio-server', for: 'S3 on MinIO' },
  { command: 'valkey-server', condaPackage: 'valkey-server', for: 'Valkey, as an engine' },
  { command: 'helm', condaPackage: 'kubernetes-helm', for: 'the Helm chart' },
  { command: 'docker-compose', condaPackage: 'docker-compose', for: 'the Compose file' },
  { command: 'busybox', debianPackage: 'busybox', for: "the shell and the probes of the node's image" },
  { command: 'ip', debianPackage: 'iproute2', for: 'hosts in network namespaces' },
  {
    command: 'nft',
    debianPackage: 'nftables',
    file: '/usr/sbin/nft',
    for: 'dropping packets between those hosts',
  },
  { command: 'chromium', debianPackage: 'chromium', for: 'the console in a browser' },
]

/** Only the long tests want these. All but Go, Wine and PostgreSQL run unchanged on the etcd, ZooKeeper and S3 endpoints. */
export const longPrograms = [
  { command: 'patroni', debianPackage: 'patroni', for: 'failing PostgreSQL over' },
  ...['etcd', 'kazoo'].map((name) => ({
    command: `python3-${name}`,
    debianPackage: `python3-${name}`,
    file: `/usr/lib/python3/dist-packages/${name}`,
    for: 'Patroni',
  })),
  { command: 'kube-apiserver', condaPackage: 'kubernetes-server', for: 'Kubernetes on the etcd API' },
  {
    command: 'pg_upgrade',
    condaPackage: 'postgresql',
    file: inTree('.cache', 'postgresql', 'bin', 'pg_upgrade'),
    for: 'a major upgrade of PostgreSQL',
  },
  { command: 'rclone', debianPackage: 'rclone', for: 'syncing a folder to the S3 API' },
  { command: 'restic', debianPackage: 'restic', for: 'backups to the S3 API' },
  { command: 'go', debianPackage: 'golang-go', for: 'Porcupine, the linearizability checker' },
  { command: 'wine', debianPackage: 'wine', for: 'Node.js for Windows' },
]

/** Only benchmarks want these. */
export const proxies = [
  { command: 'wrk', debianPackage: 'wrk', for: 'the gateway under load, in benchmarks' },
  { command: 'nginx', debianPackage: 'nginx-light', for: 'nginx, beside the gateway in benchmarks' },
  { command: 'haproxy', debianPackage: 'haproxy', for: 'HAProxy, beside the gateway in benchmarks' },
]

export const flink = {
  command: 'flink',
  pom: 'bench/nexmark/flink-pom.xml',
  file: inTree('.cache', 'flink'),
  for: 'Apache Flink, beside stream jobs in benchmarks',
}

/** What each flag of `npm run servers` adds. */
export const extras = { '--long': longPrograms, '--bench': proxies, '--flink': [flink] }

function isOnPath(command) {
  return (process.env.PATH ?? '').split(path.delimiter).some((folder) => {
    try {
      accessSync(path.join(folder, command), constants.X_OK)
      return true
    } catch {
      return false
    }
  })
}

/** Some packages keep their programs off PATH, in a folder for each version: `/usr/lib/postgresql/15/bin`. Others are known by a `file`. */
function isInstalled({ command, within, condaPackage, file }) {
  if (file !== undefined) return existsSync(file)
  if (isOnPath(command)) return true
  if (condaPackage !== undefined) return existsSync(inTree('.cache', condaPackage, 'bin', command))
  if (within === undefined || !existsSync(within)) return false
  return readdirSync(within).some((version) => existsSync(path.join(within, version, 'bin', command)))
}

/** Those of `wanted` that this machine lacks. */
export function missingOf(wanted) {
  return wanted.filter((program) => !isInstalled(program))
}

/** Names each missing program with its package, and says how to get them. */
export function missingText(missing) {
  const lines = missing.map((each) => {
    const source =
      each.debianPackage ?? (each.pom ? `list ${each.pom}` : `${each.condaPackage} of conda-forge`)
    return `${each.command} is missing (package ${source}). It is needed for ${each.for}.`
  })
  const flags = Object.keys(extras).filter((flag) => missing.some((each) => extras[flag].includes(each)))
  const command = `npm run servers${flags.length > 0 ? ` -- ${flags.join(' ')}` : ''}`
  return [...lines, `\`${command}\` installs them, as root on Debian with micromamba on PATH.`].join('\n')
}

/** Installs what is missing, as far as it can. Resolves with the programs that are still missing. */
export async function provide(wanted) {
  const missing = missingOf(wanted)
  // Downloads run beside the rest. They get a second turn, since Debian may install or replace Maven and Java meanwhile.
  const jars = fromMavenCentral(missing)
  const debian = fromDebian(missing.flatMap((program) => program.debianPackage ?? []))
  for (const name of missing.flatMap((program) => program.condaPackage ?? [])) await fromCondaForge(name)
  await Promise.all([jars, debian])
  await fromMavenCentral(missingOf(missing))
  return missingOf(missing)
}

/** Shows the output of an installer that fails. The caller finds out what is still missing. */
async function attempt(command, args, options) {
  const { code, output } = await capture(command, args, options)
  if (code !== 0) process.stderr.write(output)
  return code === 0
}

/** Only as root on a Debian. */
async function fromDebian(packages) {
  if (packages.length === 0 || process.getuid?.() !== 0 || !existsSync('/usr/bin/apt-get')) return
  const options = { env: { ...process.env, DEBIAN_FRONTEND: 'noninteractive' } }
  await during(`Installing ${packages.join(', ')}`, async () => {
    await attempt('apt-get', ['update', '-qq'], options)
    await attempt('apt-get', ['install', '-qq', '-y', '--no-install-recommends', ...packages], options)
  })
}

async function fromCondaForge(name) {
  if (!isOnPath('micromamba')) return
  const args = [
    'create',
    '-q',
    '-y',
    '-p',
    inTree('.cache', name),
    '--override-channels',
    '-c',
    'conda-forge',
    name,
  ]
  await during(`Installing ${name}`, () => attempt('micromamba', args))
}

/** `file` becomes a Maven repository with the jars that `pom` names. */
async function fromMavenCentral(missing) {
  if (!isOnPath('mvn')) return
  const MAVEN_OPTS = `${process.env.MAVEN_OPTS ?? ''} -XX:TieredStopAtLevel=1 -XX:+UseSerialGC`
  for (const { command, pom, file } of missing.filter((program) => program.pom !== undefined)) {
    const args = ['-q', '-B', '-f', pom, `-Dmaven.repo.local=${file}.partial`, 'validate']
    const download = () => attempt('mvn', args, { env: { ...process.env, MAVEN_OPTS } })
    if (await during(`Installing ${command}`, download)) renameSync(`${file}.partial`, file)
  }
}
