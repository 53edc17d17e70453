import { isSecretName, mask, maskedPath } from '../../../core/base/masking.ts'
import type { AttributeValue, TracedOperation } from '../../../core/contracts/tracing.ts'
import { plainValue } from '../../../core/metrics/plain-fields.ts'

/** An operation's subject and attributes, with credentials masked. Only spans that are kept pay for this. */
export function exportedAttributes({
  name,
  subject,
  attributes,
}: TracedOperation): Record<string, AttributeValue> {
  const all: Record<string, AttributeValue> = subject === undefined ? {} : { 'althing.subject': subject }
  Object.assign(all, attributes)
  // Mask store keys too, since a key may end in a session's id or a link's token.
  const keyAttribute = name.startsWith('althing.store.') ? 'althing.subject' : 'db.query.summary'
  for (const [field, value] of Object.entries(all))
    if (typeof value === 'string')
      all[field] = plainValue(field, field === keyAttribute ? maskedPath(value) : value)
  const { 'url.path': path, 'http.route': route } = all
  if (typeof path === 'string' && typeof route === 'string')
    all['url.path'] = withoutSecretParameters(path, route)
  return all
}

/** Masks the path segments whose route parameter has a secret name, as in `/reset/:token`, however short. */
function withoutSecretParameters(path: string, route: string): string {
  const names = route.split('/').map((segment) => /^[:{[](\w+)/.exec(segment)?.[1] ?? '')
  return path
    .split('/')
    .map((segment, i) => (isSecretName(names[i] ?? '') ? mask : segment))
    .join('/')
}
