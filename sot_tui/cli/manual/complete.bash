# bash completion for sot-tui and sotd
_sot_tui() {
  local line=${COMP_LINE:0:COMP_POINT} program=${1/#\~/$HOME} words word candidate path kind
  # COMP_WORDS is split at @ and =, so split the line again.
  IFS=$' \t' read -a words <<< "${line}."
  word=${words[${#words[@]}-1]%.}
  words[${#words[@]}-1]=$word
  COMPREPLY=()
  while IFS=$'\t' read -r candidate _; do
    case $candidate in
      :files) kind=file ;;
      :folders) kind=directory ;;
      *) path=${word%"$2"}; COMPREPLY+=("${candidate:${#path}}") ;;
    esac
  done < <("${program/%sotd/sot-tui}" completion -- "${words[@]}" 2> /dev/null)
  if [[ ${kind-} && $word != @* ]]; then
    compopt -o filenames 2> /dev/null
    while IFS= read -r path; do COMPREPLY+=("$path"); done < <(compgen -A "$kind" -- "$2")
  fi
}
complete -F _sot_tui sot-tui sotd
