import type {JSX} from 'preact'
import {useState} from 'preact/hooks'
import type {Node, Playbook} from '../api/types'
import {pathOf} from '../clusters/links'
import {maySucceed, primariesOf, switchoverPlaybook, whyNoChoice} from '../clusters/switchover'
import {useAll} from '../data/all'
import {Field} from '../playbooks/field'
import {ParamFields, type Refusal} from '../playbooks/params'
import {setQuery} from '../router'

interface Props {
  cluster: string | undefined
  values: Record<string, string>
}

const set = (name: string, value: string): void => setQuery({['p.' + name]: value})

/** StartParams shows the params that are required, or that a link has given. The others are folded, so that the plan stays in view. */
export function StartParams({playbook, cluster, values, refusal}: Props & {playbook: Playbook; refusal: Refusal | undefined}): JSX.Element {
  const [linked] = useState(Object.keys(values))
  const switches = playbook.name === switchoverPlaybook && cluster
  const params = playbook.spec.params?.filter(({name}) => !switches || (name !== 'from' && name !== 'to')) ?? []
  const folded = params.filter(({name, required}) => !required && !linked.includes(name))
  return (
    <>
      {switches && <Switchover cluster={cluster} values={values} />}
      <ParamFields of={params.filter((one) => !folded.includes(one))} values={values} set={set} refusal={refusal} />
      {folded.length > 0 && (
        <details ref={(box) => void (box?.querySelector('[aria-invalid]') && (box.open = true))}>
          <summary>Optional params ({folded.length})</summary>
          <ParamFields of={folded} values={values} set={set} refusal={refusal} />
        </details>
      )}
    </>
  )
}

/** Switchover offers nodes for the params from and to. */
function Switchover({cluster, values: {from = '', to = ''}}: Props): JSX.Element {
  const nodes = useAll<Node>(pathOf(cluster!) + '/nodes').value.value ?? []
  const primaries = primariesOf(nodes, from)
  const choices = (none: string, some: Node[], chosen: string) => [...new Set(['', ...some.map((node) => node.node_id), chosen])].map((name): [string, string] => [name, name || none])
  const why = primaries.every(whyNoChoice) && primaries[0] && whyNoChoice(primaries[0])
  return (
    <>
      <Field label="Old primary" value={from} set={(name) => set('from', name)} choices={choices('the current primary', primariesOf(nodes), from)} />
      {why && !to ? (
        <p class="soft">You cannot choose the new primary: {why}.</p>
      ) : (
        <Field label="New primary" value={to} set={(name) => set('to', name)} choices={choices('any suitable node', nodes.filter((node) => maySucceed(node, primaries)), to)} />
      )}
    </>
  )
}
