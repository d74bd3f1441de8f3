# The `git` of a sandboxed task. It gives the task a stash of its own, and refuses to rename or copy a branch, which
# git does without asking the hook. In any other repository it is plain git.
# git_guard.py adds the first lines, which set $git, $root, $common, $own, $branch, $hooks and $stash.
# shellcheck shell=sh disable=SC2154

# Sets $command, and the $folder in which git will run it.
find_command() {
    command=
    folder=.
    while [ $# -gt 0 ]; do
        case $1 in
            -C)
                case $2 in
                    /*) folder=$2 ;;
                    *) folder=$folder/$2 ;;
                esac
                ;;
            -c | --work-tree | --namespace | --config-env | --attr-source) ;;
            --git-dir*) return ;;
            -*) shift; continue ;;
            *) command=$1; return ;;
        esac
        [ $# -gt 1 ] || return
        shift 2
    done
}

is_own_worktree() {
    [ "$("$git" -C "$folder" rev-parse --absolute-git-dir 2>/dev/null)" = "$own" ]
}

is_guarded() {
    [ "$("$git" -C "$folder" config core.hooksPath 2>/dev/null)" = "$hooks" ]
}

refuse() {
    echo "fatal: a sandboxed task cannot $1" >&2
    exit 128
}

run_in_stash() {
    GIT_DIR=$stash GIT_WORK_TREE=$root GIT_INDEX_FILE=${GIT_INDEX_FILE:-$own/index} \
        "$git" -c core.splitIndex=false "$@"
}

# The stash lies in a second git folder, which has refs of its own and links to everything else.
prepare_stash() {
    if [ ! -f "$stash/HEAD" ]; then
        mkdir -p "$stash/refs" "$stash/reftable" "$stash/info" || return
        for name in config objects lfs shallow info/exclude info/attributes; do
            ln -sfn "$common/$name" "$stash/$name"
        done
        for name in config.worktree info/sparse-checkout; do
            ln -sfn "$own/$name" "$stash/$name"
        done
        echo "ref: $branch" >"$stash/HEAD"
        run_in_stash symbolic-ref HEAD "$branch"
    fi
    run_in_stash update-ref HEAD "$("$git" -C "$folder" rev-parse HEAD)"
}

# The cache is deleted in the end, but what the worktree's own refs hold is saved when the worktree is removed.
# A sandbox may forbid deleting a ref, so that of an entry which has gone is moved to HEAD.
keep_stash_entries() {
    "$git" -C "$root" for-each-ref --format='update %(refname) HEAD' refs/worktree/stash |
        "$git" -C "$root" update-ref --stdin
    run_in_stash stash list --format='update refs/worktree/stash/%H %H' | sort -u |
        "$git" -C "$root" update-ref --stdin
}

find_command "$@"

if [ "$command" = stash ] && is_own_worktree; then
    previous=
    for word; do
        [ "$previous $word" = "stash branch" ] && refuse "create a branch"
        previous=$word
    done
    prepare_stash || exit
    run_in_stash "$@"
    code=$?
    keep_stash_entries
    exit $code
fi

if [ "$command" = branch ] && is_guarded; then
    is_after_command=
    for word; do
        case $is_after_command$word in
            branch) is_after_command=+ ;;
            +--mo* | +--cop* | +-[mMcC]* | +-[!-]*[mMcC]*) refuse "rename or copy a branch" ;;
        esac
    done
    GIT_CONFIG_PARAMETERS='' exec "$git" -c core.hooksPath="$hooks" "$@"
fi

# Other commands name an entry too, as in `git checkout stash@{0} -- FILE`.
case " $* " in
    *" stash@{"* | *" refs/stash"*)
        is_own_worktree || exec "$git" "$@"
        for word; do
            shift
            case $word in
                stash@\{*\}* | refs/stash@\{*\}*) entry=${word%%\}*}\} ;;
                refs/stash | refs/stash[:^~]*) entry=refs/stash ;;
                *) entry= ;;
            esac
            if [ -n "$entry" ]; then
                commit=$(run_in_stash rev-parse --quiet --verify "$entry" 2>/dev/null) || commit=no-such-stash
                word=$commit${word#"$entry"}
            fi
            set -- "$@" "$word"
        done
        ;;
esac
exec "$git" "$@"
