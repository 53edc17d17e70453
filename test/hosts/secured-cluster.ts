import { command } from '../processes/support/child.ts'
import { eventually } from '../processes/support/eventually.ts'
import { type Backend, serve } from './backend.ts'
import type { PrivateNetwork } from './private-network.ts'

/** For the etcd, ZooKeeper and S3 APIs, which take no token. */
export const appLogin = { user: 'app', password: 'password-of-the-test' }

export const althingCommand = (line: string): string[] => [
  process.execPath,
  command,
  ...line.trim().split(/\s+/),
]

/** Nodes with a cluster secret and access control. Applications get the client secret, and a token without `admin`. */
export function securedCluster(size: number, nodeFlags = ''): Backend {
  const hosts = Array.from({ length: size }, (_, i) => `node${i + 1}`)
  const members = hosts.map((name, i) => `${i + 1}=${name}:7400`).join()
  const start = (network: PrivateNetwork, name: string): Promise<unknown> =>
    serve(
      network.host(name),
      7400,
      althingCommand(`node --id ${hosts.indexOf(name) + 1} --members ${members} --listen 0.0.0.0:7400
        --data ${name} --secret-file cluster.secret ${nodeFlags}`),
    )
  return {
    hosts,
    start,
    async install(network) {
      const env: Record<string, string> = {
        ALTHING_URL: `althing://${hosts.map((name) => `${name}:7400`).join()}`,
      }
      const access = (line: string): Promise<string> =>
        network.host('node1').run(althingCommand(`access ${line}`), env)
      await access('secret cluster.secret')
      env['ALTHING_SECRET'] = await access('client-secret cluster.secret')
      await Promise.all(hosts.map((name) => start(network, name)))
      await eventually('the cluster has a leader', () => access('status'))
      env['ALTHING_TOKEN'] = tokenIn(await access('enable'))
      await access('role add app')
      await access('role grant app read,write,lease --prefix /')
      network.host('node1').shell(`printf ${appLogin.password} > app.password`)
      await access('user add app --roles app --password-file app.password')
      return { ...env, ALTHING_TOKEN: tokenIn(await access('token create app')) }
    },
  }
}

function tokenIn(output: string): string {
  const [token] = /alt_[\w-]{20,}/.exec(output) ?? []
  if (token === undefined) throw new Error(`no token in: ${output}`)
  return token
}
