// The command `althing s3`, which serves files to S3 clients until SIGTERM or SIGINT.
import type { Command } from 'commander'
import { isLoopback } from '../../../core/contracts/address.ts'
import { invalidArgument } from '../../../core/contracts/errors.ts'
import { open } from '../../../blocks/althing.ts'
import { namingOptions } from '../../../cli/address-options.ts'
import { certificateFiles, durationMs } from '../../../cli/arguments.ts'
import { addCommand, required, type Typed } from '../../../cli/command-form.ts'
import { commandWorld, targetUrl, withAcceptOption } from '../../../cli/target.ts'
import { untilStopped } from '../../../cli/until-stopped.ts'
import { leaveRoomForBuffers } from '../../../world/heap-room.ts'
import { commandOptions } from '../../../core/contracts/format-level.ts'

const takes = {
  '--url <url>':
    'URL of the store that has the files (or $ALTHING_URL; default: the store that runs in this project)',
  '--blobs <url>': "blob storage for file contents, if not the store's own (or $ALTHING_BLOBS_URL)",
  '--keys <file>': [
    "file of access keys, one 'ID SECRET' or 'ID SECRET TOKEN' per line; reloaded when it changes",
    required,
  ],
  '--listen <address>': ['address to listen on for S3 clients', '127.0.0.1:7482'],
  '--cert <file>': 'HTTPS certificate (PEM); reloaded when it changes',
  '--key <file>': 'private key of the HTTPS certificate (PEM)',
  '--insecure': 'accept connections from other machines without TLS, for example behind a proxy that adds it',
  '--abort-uploads-after <duration>':
    'abort unfinished multipart uploads after this time, such as 7d (default: never)',
} as const

const safeAddress =
  'an address of this machine (127.0.0.1, localhost or [::1]) without --cert and --key; ' +
  'behind a proxy that adds TLS, or in a trusted network, use --insecure'
const more = `
Example:
  $ echo "app $(openssl rand -hex 20)" > s3.keys
  $ althing s3 --keys s3.keys
`

export function registerS3Command(program: Command): void {
  const about = 'serve files to S3 clients, such as the AWS SDKs and rclone'
  withAcceptOption(addCommand(program, 's3', { about, isLocal: true, takes, more, run: runS3 }))
}

async function runS3(options: Typed<typeof takes>): Promise<void> {
  const { listen, keys: keysFile, cert: certFile, key: keyFile } = options
  const tls = certificateFiles('--', certFile, keyFile)
  const isExposed = !isLoopback(listen) && tls === undefined
  if (isExposed && options.insecure !== true) throw invalidArgument('--listen', listen, safeAddress)
  const abortUploadsAfterMs = durationMs('--abort-uploads-after', options.abortUploadsAfter)
  const { S3Endpoint } = await import('../s3-endpoint.ts')
  const url = await targetUrl(commandWorld(), options)
  const blobs = options.blobs || process.env['ALTHING_BLOBS_URL'] || undefined
  const althing = await open(url, { ...commandOptions, blobs, accept: options.accept })
  try {
    const endpoint = await namingOptions({ '--listen': listen }, () =>
      S3Endpoint.start(althing, { url, blobs, listen, keysFile, tls, abortUploadsAfterMs }),
    )
    leaveRoomForBuffers()
    const stopped = untilStopped()
    process.stdout.write(`${JSON.stringify({ event: 'listening', address: endpoint.address })}\n`)
    await stopped
    await endpoint.close()
  } finally {
    await althing.close()
  }
}
