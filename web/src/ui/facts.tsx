import type {ComponentChildren, JSX} from 'preact'

/** Facts shows a list of names and values. It omits entries without a value. */
export function Facts({of}: {of: [string, ComponentChildren][]}): JSX.Element {
  return (
    <dl class="facts">
      {of
        .filter(([, value]) => value !== undefined && value !== '' && value !== null && value !== false)
        .map(([name, value]) => (
          <div key={name}>
            <dt>{name}</dt>
            <dd>{value}</dd>
          </div>
        ))}
    </dl>
  )
}

/** pairs formats a map as one string, such as "zone=a rack=7". */
export function pairs(map: Record<string, unknown> | undefined): string {
  return Object.entries(map ?? {})
    .map(([name, value]) => `${name}=${typeof value === 'string' ? value : JSON.stringify(value)}`)
    .join(' ')
}
