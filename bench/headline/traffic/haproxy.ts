import { connect } from 'node:net'
import { text } from 'node:stream/consumers'
import { type GatewayKind, timeouts } from './gateways.ts'
import { type ProxySetup, rivalGateway } from './rival-gateway.ts'

/** More than a run has workers, so a cookie never changes its meaning. */
const slotCount = 16

/** Inserts a session cookie, and fills spare server slots through its runtime API, without reloads. */
export function haproxy(): GatewayKind {
  let slots: readonly string[] = []
  return rivalGateway({
    command: 'haproxy',
    name: (version) => ({
      en: `HAProxy ${version}, sticky cookies`,
      zh: `HAProxy ${version}，Cookie 会话保持`,
    }),
    args: (file) => ['-db', '-f', file],
    configuration: (setup) => {
      slots = [...new Set([...slots, ...setup.upstreams])]
      return configuration(setup, slots)
    },
    update: async ({ folder, upstreams }) => {
      const commands = slots.flatMap((address, slot) => [
        `set server shop/s${slot} addr ${address.replace(':', ' port ')}`,
        `set server shop/s${slot} state ${upstreams.includes(address) ? 'ready' : 'maint'}`,
      ])
      const socket = connect(`${folder}/admin`)
      socket.write(`${commands.join(';')}\n`)
      await text(socket)
    },
  })
}

function configuration({ folder, address }: ProxySetup, slots: readonly string[]): string {
  const servers = Array.from(
    { length: slotCount },
    (_, slot) => `server s${slot} ${slots[slot] ?? `${address} disabled`} cookie s${slot}`,
  )
  return `global
  nbthread 1
  maxconn 1024
  stats socket ${folder}/admin level admin
defaults
  mode http
  timeout client 60s
  timeout connect ${timeouts.hedgeAfter}
  timeout server ${timeouts.hedgeAfter}
  timeout tunnel 1h
frontend clients
  bind ${address}
  default_backend shop
backend shop
  balance roundrobin
  cookie worker insert indirect nocache
  http-reuse always
  retries 3
  retry-on all-retryable-errors
  option redispatch 1
  http-request set-timeout server ${timeouts.hangAfter} if { req.hdr(upgrade) -m found }
  ${servers.join('\n  ')}
`
}
