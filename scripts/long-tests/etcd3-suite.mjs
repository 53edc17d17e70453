// `npm run etcd3-suite -- FOLDER [--grep NAME]`: runs the tests of npm's etcd3 against three nodes. FOLDER is a clone of microsoft/etcd3 in which
// `npm ci --ignore-scripts && npx tsc` has run. Further arguments go to mocha.
import { existsSync, mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { prepareOrExit } from '../prepare.mjs'
import { line, show } from '../run.mjs'

const [given = '', ...args] = process.argv.slice(2)
const folder = resolve(given)
const mocha = join(folder, 'node_modules/mocha/bin/mocha.js')
if (!existsSync(join(folder, 'lib/test/_setup.js')) || !existsSync(mocha)) {
  line('Give the folder of a clone of microsoft/etcd3, after `npm ci --ignore-scripts && npx tsc` in it.')
  process.exit(2)
}
await prepareOrExit()
const { freePorts } = await import('../../dist/src/server/free-ports.js')
const { startNodeServer } = await import('../../dist/src/programs/node/node-server.js')
const { etcdVersion } = await import('../../dist/src/interop/etcd/maintenance-service.js')

// The suite trusts only its own authority.
const endpointTls = {
  certFile: join(folder, 'src/test/certs/certs/etcd0.localhost.crt'),
  keyFile: join(folder, 'src/test/certs/private/etcd0.localhost.key'),
}
const addresses = (await freePorts(6)).map((port) => `127.0.0.1:${port}`)
const members = addresses.slice(0, 3).map((address, index) => ({ id: index + 1, address }))
const data = mkdtempSync(join(tmpdir(), 'althing-etcd3-'))
const servers = await Promise.all(
  members.map(({ id }) => {
    const endpoints = { etcd: addresses[id + 2] }
    return startNodeServer({
      id,
      members,
      clusterId: 'etcd3',
      dataFolder: join(data, `${id}`),
      endpoints,
      endpointTls,
    })
  }),
)
try {
  while (!servers.every(({ node }) => node.status().isReady)) await sleep(50)
  const follower = servers.find(({ node }) => node.host.group.role !== 'leader')
  const env = { ...process.env, ETCD_ADDR: follower.endpointAddresses.etcd, ETCD_VERSION: etcdVersion }
  process.exitCode = await show(process.execPath, [mocha, ...args], { cwd: folder, env })
} finally {
  await Promise.all(servers.map((server) => server.close()))
  rmSync(data, { recursive: true })
}
