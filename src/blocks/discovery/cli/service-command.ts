import type { Command } from 'commander'
import { about, operations } from '../service-operations.ts'
import type { Operation } from '../../../core/block/operation.ts'
import { durationMs, entriesIn, wholeNumber } from '../../../cli/arguments.ts'
import { runOperation } from '../../command-context.ts'
import { addCommand, required, type Typed } from '../../../cli/command-form.ts'

const registration = {
  '<name>': 'name of the service',
  '<id>': 'id of the instance',
  '--address <address>': ['HOST:PORT', required],
  '--zone <zone>': '',
  '--service-version <version>': '',
  '--weight <number>': 'load-balancing weight, from 0 (no traffic) to 10000 (default: 100)',
  '--meta <entry...>': 'NAME=VALUE',
  '--ttl <duration>': 'remove the instance if it is not renewed within this time',
  '--check-http <url>': 'check health by requesting this URL from a node',
  '--check-tcp <address>': 'check health by connecting to this address from a node',
  '--check-script <argv...>': 'check health by running this program on a node',
  '--interval <duration>': 'time between two checks (default: 5s)',
  '--timeout <duration>': 'time limit of a check (default: 2s)',
  '--remove-after <duration>': 'remove the instance after it has been unhealthy for this long',
  '--take-over': 'overwrite an existing registration with this id, even if a running application created it',
} as const

type RegisterOptions = Typed<typeof registration>

const instanceCommands = [
  ['renew', 'renew the registration of an instance'],
  ['drain', 'stop sending new requests to an instance'],
  ['deregister', 'remove an instance from the registry'],
] as const

const help = `
The registration outlives this command. With --ttl, renew it in time: run \`althing service renew\` or the same command again. With a check, a node of the cluster
watches the instance. You can use both. Only nodes started with --checks all run --check-script.`

/** Registers `althing service register|renew|drain|deregister`, by which scripts manage a service instance. */
export function registerServiceCommand(program: Command): void {
  const service = program.command('service').description(about)
  const command = addCommand(service, 'register', {
    about: 'register, change or renew an instance',
    more: help,
    takes: registration,
    run: register,
  })
  const checks = command.options.filter(({ long }) => long?.startsWith('--check-') === true)
  for (const check of checks)
    check.conflicts(checks.filter((each) => each !== check).map((each) => each.attributeName()))
  for (const [name, text] of instanceCommands)
    addCommand(service, name, {
      about: text,
      takes: { '<name>': '', '<id>': '' },
      run: (typed) => runOperation(operations[name] as Operation, { name: typed.name, id: typed.id }, typed),
    })
}

async function register(options: RegisterOptions): Promise<void> {
  const { name, id, address, zone, serviceVersion: version, weight, meta, ttl, takeOver } = options
  const check = checkFrom(options)
  const wanted = {
    name,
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
  await runOperation(operations.register, wanted, options)
}

function checkFrom(options: RegisterOptions): Parameters<typeof operations.register.run>[1]['check'] {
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
  const checkOnlyFlags = { '--interval': interval, '--timeout': timeout, '--remove-after': removeAfter }
  for (const [flag, value] of Object.entries(checkOnlyFlags))
    if (value !== undefined)
      process.stderr.write(
        `althing: ${flag} is ignored without --check-http, --check-tcp or --check-script\n`,
      )
  return undefined
}
