import { durationArgument } from '../../../core/contracts/duration-argument.ts'
import type { Command } from 'commander'
import { isLoopback } from '../../../core/contracts/address.ts'
import { invalidArgument } from '../../../core/contracts/errors.ts'
import { Sidecar } from './sidecar.ts'
import { withRetiredSetting } from './retired-flag.ts'
import { namingOptions } from '../../../cli/address-options.ts'
import { addCommand, type Typed } from '../../../cli/command-form.ts'
import { commandWorld, targetUrl, withAcceptOption } from '../../../cli/target.ts'
import { untilStopped } from '../../../cli/until-stopped.ts'

const takes = {
  '--url <url>':
    'URL of the store that holds the service registry (or $ALTHING_URL; default: the store that runs in this project)',
  '--listen <address>': ['address to listen on for requests', '127.0.0.1:7481'],
  '--insecure':
    'accept connections from other machines; anyone who can reach the address can then call every service',
  '--grace <duration>': ['how long requests in flight may take to finish after SIGTERM', '25s'],
} as const

const more = `
Example:
  $ althing sidecar
  $ curl http://127.0.0.1:7481/orders/42
`

/** Registers `althing sidecar`, a local proxy through which programs in any language call services. */
export function registerSidecarCommand(program: Command): void {
  const about = 'call services by their names from any language, through a proxy on this machine'
  const command = addCommand(program, 'sidecar', { about, isLocal: true, takes, more, run: runSidecar })
  withAcceptOption(withRetiredSetting(command))
}

async function runSidecar(options: Typed<typeof takes>): Promise<void> {
  const { listen } = options
  const graceMs = durationArgument('--grace', options.grace)
  if (!isLoopback(listen) && options.insecure !== true)
    throw invalidArgument(
      '--listen',
      listen,
      'an address of this machine (127.0.0.1, localhost or [::1]), because anyone who can reach it can call every service; on a trusted network, use --insecure',
    )
  const sidecar = await namingOptions({ '--listen': listen }, async () =>
    Sidecar.start({
      url: await targetUrl(commandWorld(), options),
      listen,
      accept: options.accept,
    }),
  )
  process.stdout.write(`${JSON.stringify({ event: 'listening', address: sidecar.address })}\n`)
  await untilStopped()
  await sidecar.close(graceMs)
}
