import { domainToASCII } from 'node:url'

/**
 * A parsed name below `althing.`. A `service` is `NAME.service.althing` or `ID.NAME.service.althing`, or either
 * within a zone, as in `NAME.service.ZONE.zone.althing`. A `branch` has no records itself, but names below it may.
 */
export type DnsName =
  | { readonly kind: 'apex' }
  | { readonly kind: 'branch' }
  | { readonly kind: 'nothing' }
  | {
      readonly kind: 'service'
      /** The instance id, if any, followed by the service name. Each may span several labels. */
      readonly labels: readonly string[]
      /** The zone, in lower case. */
      readonly zone: string | undefined
      /** True for `_NAME._tcp` or `_NAME._udp` (RFC 2782). Such a name has only SRV records. */
      readonly isSrvName: boolean
    }

/** Parses the labels of a name. Returns `undefined` if it is not below `althing.`. */
export function readDnsName(labels: readonly string[]): DnsName | undefined {
  const lower = labels.map((label) => label.toLowerCase())
  if (lower.at(-1) !== 'althing') return undefined
  if (labels.length === 1) return { kind: 'apex' }
  switch (lower.at(-2)) {
    case 'service':
      return serviceName(labels.slice(0, -2), undefined)
    case 'zone': {
      // In `NAME.service.ZONE.zone.althing`, `service` is at least four labels from the end.
      const at = lower.lastIndexOf('service', -4)
      if (at === -1) return { kind: 'branch' }
      return serviceName(labels.slice(0, at), lower.slice(at + 1, -2).join('.'))
    }
    case 'ns':
      return { kind: labels.length === 2 ? 'branch' : 'nothing' }
    default:
      return { kind: 'nothing' }
  }
}

function serviceName(labels: readonly string[], zone: string | undefined): DnsName {
  const isProtocol = /^_(?:tcp|udp)$/i.test(labels.at(-1) ?? '')
  if (labels.length === 0 || (isProtocol && labels.length === 1)) return { kind: 'branch' }
  const [first = '', ...others] = labels
  if (!isProtocol || !first.startsWith('_')) return { kind: 'service', labels, zone, isSrvName: false }
  return { kind: 'service', labels: [first.slice(1), ...others.slice(0, -1)], zone, isSrvName: true }
}

// Whether a name is safe in an answer: at most 253 characters, in labels of 1 to 63 letters, digits, `-` and `_`.
// Resolvers refuse other names, or pass them on to programs that print them.
export function fitsDns(name: string): boolean {
  return name.length <= 253 && /^[\w-]{1,63}(\.[\w-]{1,63})*$/.test(name)
}

/** Converts a host name to ASCII (`xn--…`) for an answer. Returns `undefined` if the result is not valid. */
export function hostNameOf(host: string): string | undefined {
  // oxlint-disable-next-line no-control-regex -- what is beyond ASCII
  const name = (/^[\0-\x7f]*$/.test(host) ? host : domainToASCII(host)).replace(/\.$/, '')
  return fitsDns(name) ? name : undefined
}
