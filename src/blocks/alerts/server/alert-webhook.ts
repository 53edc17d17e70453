import { createHash, createHmac } from 'node:crypto'
import { AlthingError, asAlthingError } from '../../../core/contracts/errors.ts'
import type { World } from '../../../core/contracts/world.ts'
import type { Alert } from './alert-judge.ts'
import { runbookOf } from './ready-rules.ts'

const timeoutMs = 5_000

export interface Webhook {
  readonly url: string
  readonly secret?: string | undefined
}

/**
 * Posts alerts to the webhook in one request, with the headers of Standard Webhooks. A retry of the same body has the
 * same id. Rejects with `unavailable` unless the status is 2xx.
 */
export async function notifyWebhook(
  world: World,
  { url, secret }: Webhook,
  cluster: string,
  alerts: readonly Alert[],
  signal?: AbortSignal,
): Promise<void> {
  const body = JSON.stringify({
    // Chat services display this field.
    text: alerts.map(lineOf).join('\n'),
    cluster,
    alerts: alerts.map((alert) => ({ ...alert, told: undefined, runbook: runbookOf(alert.rule) })),
  })
  const id = `msg_${createHash('sha256').update(body).digest('hex').slice(0, 32)}`
  const timestamp = String(Math.floor(world.clock.wallMs() / 1_000))
  const headers: Record<string, string> = {
    'content-type': 'application/json',
    'content-length': String(Buffer.byteLength(body)),
    'webhook-id': id,
    'webhook-timestamp': timestamp,
  }
  if (secret !== undefined) headers['webhook-signature'] = signatureOf(secret, `${id}.${timestamp}.${body}`)
  const { status } = await world.probes
    .http({ url, method: 'POST', headers, body }, { timeoutMs, signal })
    .catch((error: unknown) => {
      // Hide the URL's path: the error is logged, and a chat webhook's URL is its password.
      const { code, message } = asAlthingError(error)
      const shown = URL.canParse(url) ? new URL(url).origin : 'the webhook'
      throw new AlthingError(code, message.replaceAll(url, shown))
    })
  if (status < 200 || status > 299)
    throw new AlthingError('unavailable', `the webhook answered with status ${status}`)
}

function signatureOf(secret: string, text: string): string {
  // A Standard Webhooks secret is base64 after this prefix.
  const key = secret.startsWith('whsec_') ? Buffer.from(secret.slice(6), 'base64') : secret
  return `v1,${createHmac('sha256', key).update(text).digest('base64')}`
}

function lineOf({ state, severity, rule, summary }: Alert): string {
  if (state === 'ended') return `ENDED ${rule}: ${summary}`
  const runbook = runbookOf(rule)
  return `${severity.toUpperCase()} ${rule}: ${summary}${runbook === undefined ? '' : ` (${runbook})`}`
}
