import { changeSearch, search } from '../route.ts'
import { Field } from './field.tsx'

interface SearchFieldsProps {
  /** By their names in the address. */
  readonly fields: readonly { readonly name: string; readonly label: string; readonly placeholder?: string }[]
}

/** Fields that search as one types. What is searched for stands in the address. */
export function SearchFields({ fields }: SearchFieldsProps) {
  return (
    <form class="search-fields" role="search" onSubmit={(event) => event.preventDefault()}>
      {fields.map(({ name, ...rest }) => (
        <Field
          key={name}
          {...rest}
          value={search.value[name] ?? ''}
          onInput={(value) => changeSearch({ [name]: value })}
        />
      ))}
    </form>
  )
}
