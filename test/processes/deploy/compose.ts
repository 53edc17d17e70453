import { execFileSync } from 'node:child_process'
import { durationMs } from '../../../src/cli/arguments.ts'
import { type Deployment, findProgram, inDeploy, present, type Program, readPage } from './deployment.ts'
import { image } from './image.ts'

export const dockerCompose = findProgram('docker-compose')

interface Service {
  readonly image: string
  readonly entrypoint?: readonly string[]
  readonly command: readonly string[]
  readonly environment?: Readonly<Record<string, string>>
  readonly volumes: readonly { readonly source: string; readonly target: string }[]
  readonly healthcheck: { readonly test: readonly string[] }
  readonly stop_grace_period: string
  readonly ports?: readonly { readonly host_ip?: string }[]
}

/** `settings` are what a file `.env` would hold. */
export function renderServices(
  settings: Readonly<Record<string, string>> = {},
): Readonly<Record<string, Service>> {
  const args = ['--file', inDeploy('compose.yaml'), '--env-file', '/dev/null', 'config', '--format', 'json']
  const env = { PATH: process.env['PATH'], ...settings }
  const text = execFileSync(present(dockerCompose, 'docker-compose'), args, { encoding: 'utf8', env })
  // The output is a Compose file again, so a dollar sign is still doubled.
  return (JSON.parse(text.replaceAll('$$', '$')) as { services: Record<string, Service> }).services
}

export function composeDeployment(): Deployment {
  const services = renderServices()
  return {
    nodes: Object.entries(services)
      .filter(([name]) => name.startsWith('althing-'))
      .map(([name, service]) => ({
        ...programOf(services, name),
        stopSignal: image.stopSignal,
        graceMs: durationMs('stop_grace_period', service.stop_grace_period),
        readiness: { argv: service.healthcheck.test.slice(1) },
      })),
    setup: { ...programOf(services, 'secret'), env: {} },
    backup: (token) =>
      programOf(renderServices({ BACKUP_TOKEN: token, BACKUP_KEEP: '2', BACKUP_SECONDS: '0' }), 'backup'),
    joinFile: '/var/lib/althing/join.token',
    page: readPage('deployment.md'),
  }
}

function programOf(services: Readonly<Record<string, Service>>, host: string): Program {
  const { entrypoint = image.entrypoint, command, environment, volumes } = present(services[host], host)
  return {
    host,
    argv: [...entrypoint, ...command],
    env: { ...image.env, ...environment },
    volumes: Object.fromEntries(volumes.map(({ source, target }) => [target, source])),
  }
}
