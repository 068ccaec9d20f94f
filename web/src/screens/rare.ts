// The screens that are not needed during an incident. They form a separate bundle, which keeps the first load small.

export {Access} from './access'
export {Audit} from './audit'
export {Edit, New} from './edit'
export {PlaybookScreen} from './playbook'
export {Playbooks} from './playbooks'
export {Schedules} from './schedules'
export {path} from '../router'
