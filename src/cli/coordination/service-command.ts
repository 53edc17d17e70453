import type { Command } from 'commander'
import type { ActiveCheck } from '../../coordination/discovery/check-types.ts'
import { type HostOptions, HostedRegistrations } from '../../coordination/discovery/hosted-registrations.ts'
import { durationMs, entriesIn, wholeNumber } from '../arguments.ts'
import { addCommand, required, type Typed } from '../command-form.ts'
import { print } from '../output.ts'
import { withStore } from '../target.ts'
import { textLines } from '../../base/text-lines.ts'

const registration = {
  '<name>': 'of the service',
  '<id>': 'of the instance',
  '--address <address>': ['HOST:PORT', required],
  '--zone <zone>': '',
  '--service-version <version>': '',
  '--weight <number>': 'from 0 (gets no work) to 10000 (default: 100)',
  '--meta <entry...>': 'NAME=VALUE',
  '--ttl <duration>': 'remove it if it is not renewed within this time',
  '--check-http <url>': 'a node requests this URL',
  '--check-tcp <address>': 'a node connects to this address',
  '--check-script <argv...>': 'a node runs this program',
  '--interval <duration>': 'time between two checks (default: 5s)',
  '--timeout <duration>': 'time limit of a check (default: 2s)',
  '--remove-after <duration>': 'remove it after it was unhealthy for this time',
  '--take-over': 'replace an instance that a process registered itself',
} as const

type RegisterOptions = Typed<typeof registration>

const help = `
The registration outlives this command. With --ttl, renew it in time: run \`althing service renew\` or the same command again. With a check, a node of the cluster
watches the instance. You can use both. Only nodes started with --checks all run --check-script.`

/** `althing service register|renew|drain|deregister`: what a shell script needs to be found. */
export function registerServiceCommand(program: Command): void {
  const service = program.command('service').description('register an instance of a service from a script')
  const command = addCommand(service, 'register', {
    about: 'register, change or renew an instance',
    more: help,
    takes: registration,
    run: register,
  })
  const checks = command.options.filter(({ long }) => long?.startsWith('--check-') === true)
  for (const check of checks)
    check.conflicts(checks.filter((each) => each !== check).map((each) => each.attributeName()))
  const place = { '<name>': '', '<id>': '' }
  addCommand(service, 'renew', {
    about: 'renew its registration',
    takes: place,
    run: (typed) =>
      withStore(typed, async ({ raw, world }) => {
        const { name, id, json } = typed
        const { ttlMs = null } = await new HostedRegistrations(raw, world).renew({ service: name, id })
        await print(json, { ttlMs }, `renewed ${name}/${id}\n`)
      }),
  })
  addCommand(service, 'drain', {
    about: 'send it no new work',
    takes: place,
    run: (typed) =>
      withStore(typed, async ({ raw, world }) => {
        const { name, id, json } = typed
        await new HostedRegistrations(raw, world).drain({ service: name, id })
        await print(json, {}, `${name}/${id} is draining\n`)
      }),
  })
  addCommand(service, 'deregister', {
    about: 'remove it',
    takes: place,
    run: (typed) =>
      withStore(typed, async ({ raw, world }) => {
        const { name, id, json } = typed
        const removed = await new HostedRegistrations(raw, world).deregister({ service: name, id })
        const text = removed ? `removed ${name}/${id}\n` : `${name}/${id} was not registered\n`
        await print(json, { removed }, text)
      }),
  })
}

async function register(options: RegisterOptions): Promise<void> {
  const { name, id, address, zone, serviceVersion: version, weight, meta, ttl, takeOver } = options
  const check = checkFrom(options)
  const wanted: HostOptions = {
    service: name,
    id,
    address,
    zone,
    version,
    weight: wholeNumber('--weight', weight, 0),
    metadata: meta === undefined ? undefined : entriesIn('--meta', meta),
    ttl: durationMs('--ttl', ttl),
    takeOver,
    check,
  }
  await withStore(options, async ({ raw, world }) => {
    const instance = await new HostedRegistrations(raw, world).register(wanted)
    await print(options.json, instance, textLines([`registered ${name}/${id} at ${address}`]))
  })
}

function checkFrom(options: RegisterOptions): ActiveCheck | undefined {
  const { checkHttp, checkTcp, checkScript, interval, timeout, removeAfter } = options
  const schedule = {
    by: 'cluster',
    interval: durationMs('--interval', interval),
    timeout: durationMs('--timeout', timeout),
    removeAfter: durationMs('--remove-after', removeAfter),
  } as const
  if (checkHttp !== undefined) return { http: checkHttp, ...schedule }
  if (checkTcp !== undefined) return { tcp: checkTcp, ...schedule }
  const [program, ...args] = checkScript ?? []
  if (program !== undefined) return { script: [program, ...args], ...schedule }
  const idle = { '--interval': interval, '--timeout': timeout, '--remove-after': removeAfter }
  for (const [flag, value] of Object.entries(idle))
    if (value !== undefined)
      process.stderr.write(
        `althing: ${flag} is ignored without --check-http, --check-tcp or --check-script\n`,
      )
  return undefined
}
