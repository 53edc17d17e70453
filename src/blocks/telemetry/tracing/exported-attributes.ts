import { isSecretName, mask, maskedPath } from '../../../core/base/masking.ts'
import type { AttributeValue, TracedOperation } from '../../../core/contracts/tracing.ts'
import { plainValue } from '../../../core/metrics/plain-fields.ts'

/** The subject and the attributes of an operation, without credentials. Only spans that are kept pay for this. */
export function exportedAttributes({
  name,
  subject,
  attributes,
}: TracedOperation): Record<string, AttributeValue> {
  const all: Record<string, AttributeValue> = subject === undefined ? {} : { 'althing.subject': subject }
  Object.assign(all, attributes)
  // A key may end in the id of a session, or in the token of a link.
  const keyAttribute = name.startsWith('althing.store.') ? 'althing.subject' : 'db.query.summary'
  for (const [field, value] of Object.entries(all))
    if (typeof value === 'string')
      all[field] = plainValue(field, field === keyAttribute ? maskedPath(value) : value)
  const { 'url.path': path, 'http.route': route } = all
  if (typeof path === 'string' && typeof route === 'string')
    all['url.path'] = withoutSecretParameters(path, route)
  return all
}

/** In `/reset/:token`, even a short token is masked. */
function withoutSecretParameters(path: string, route: string): string {
  const names = route.split('/').map((segment) => /^[:{[](\w+)/.exec(segment)?.[1] ?? '')
  return path
    .split('/')
    .map((segment, i) => (isSecretName(names[i] ?? '') ? mask : segment))
    .join('/')
}
