import { subject } from '../../route.ts'
import { TraceList } from './trace-list.tsx'
import { TraceView } from './trace-view.tsx'

/** A search, or the trace whose id stands in the address. */
export function TracesView() {
  const id = subject.value
  return /^[0-9a-f]{32}$/.test(id) ? <TraceView key={id} id={id} /> : <TraceList />
}
