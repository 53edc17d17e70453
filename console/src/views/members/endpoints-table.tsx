import type { ClusterReply } from '../../api/types.ts'
import { Badge } from '../../parts/badge.tsx'
import { Panel } from '../../parts/panel.tsx'
import { numbers, Table } from '../../parts/table.tsx'
import { formatCount } from '../../text/format.ts'
import { locale, t } from '../../text/language.ts'

const protocols = { etcd: 'etcd', zookeeper: 'ZooKeeper' } as const

/** Shown only where some node has a front door. */
export function EndpointsTable({ cluster }: { readonly cluster: ClusterReply }) {
  const doors = endpointsOf(cluster)
  if (doors.length === 0) return null
  return (
    <Panel title={t('doors.title')} note={t('doors.note')}>
      <Table
        test="doors"
        heads={[
          t('members.node'),
          t('doors.protocol'),
          numbers(t('doors.clients')),
          t('members.address'),
          'TLS',
        ]}
      >
        {doors.map(({ member, name, address, hasTls, clients }) => (
          <tr key={`${member} ${name}`} data-door={`${member} ${name}`}>
            <td class="nowrap">{t('member.name', { node: member })}</td>
            <td>{protocols[name]}</td>
            <td class="number">
              {clients === undefined ? (
                <Badge tone="bad">{t('state.gone')}</Badge>
              ) : (
                formatCount(clients, locale.value)
              )}
            </td>
            <td class="mono">{address}</td>
            <td class="nowrap">{t(hasTls ? 'doors.tlsOn' : 'doors.tlsOff')}</td>
          </tr>
        ))}
      </Table>
    </Panel>
  )
}

/** Of a member that does not answer, the others know where its doors were. */
function endpointsOf({ members }: ClusterReply) {
  const known = members.flatMap(({ status }) => status?.members ?? [])
  return members.flatMap(({ id, status }) => {
    const { doors = [] } = status ?? known.find((member) => member.id === id) ?? {}
    return doors.map((endpoint) => ({ member: id, clients: undefined as number | undefined, ...endpoint }))
  })
}
