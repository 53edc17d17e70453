import { domainToASCII } from 'node:url'

/**
 * A name below `althing.`: `NAME.service.althing`, `ID.NAME.service.althing`, and both in one zone: `NAME.service.ZONE.zone.althing`. `branch`: something may be
 * below it, but it is nothing itself.
 */
export type DnsName =
  | { readonly kind: 'apex' }
  | { readonly kind: 'branch' }
  | { readonly kind: 'nothing' }
  | {
      readonly kind: 'service'
      /** The id, if one is given, and the service; either may be several labels. */
      readonly labels: readonly string[]
      /** In small letters. */
      readonly zone: string | undefined
      /** Asked for as `_NAME._tcp` or `_NAME._udp` (RFC 2782): the name has SRV records and nothing else. */
      readonly isForPorts: boolean
    }

/** `undefined` for what is not below `althing.` */
export function readDnsName(labels: readonly string[]): DnsName | undefined {
  const lower = labels.map((label) => label.toLowerCase())
  if (lower.at(-1) !== 'althing') return undefined
  if (labels.length === 1) return { kind: 'apex' }
  switch (lower.at(-2)) {
    case 'service':
      return serviceName(labels.slice(0, -2), undefined)
    case 'zone': {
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
  if (!isProtocol || !first.startsWith('_')) return { kind: 'service', labels, zone, isForPorts: false }
  return { kind: 'service', labels: [first.slice(1), ...others.slice(0, -1)], zone, isForPorts: true }
}

/** Whether a name may stand in an answer: labels of 1 to 63 letters, digits, `-` and `_`, 253 in all. Resolvers refuse others, or hand them on to who prints them. */
export function fitsDns(name: string): boolean {
  return name.length <= 253 && /^[\w-]{1,63}(\.[\w-]{1,63})*$/.test(name)
}

/** A host's name as it may stand in an answer: one in other letters by its ASCII form (`xn--…`); `undefined` when it does not fit. */
export function hostNameOf(host: string): string | undefined {
  // oxlint-disable-next-line no-control-regex -- what is beyond ASCII
  const name = (/^[\0-\x7f]*$/.test(host) ? host : domainToASCII(host)).replace(/\.$/, '')
  return fitsDns(name) ? name : undefined
}
