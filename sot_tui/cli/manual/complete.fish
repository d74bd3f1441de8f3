# fish completion for sot-tui and sotd
function __sot_tui
    set -l words (commandline -opc)
    set -l word (commandline -ct)
    set -l program (string replace -r 'sotd$' sot-tui -- $words[1] | string replace -r '^~' $HOME)
    command -q $program; or return
    for candidate in ($program completion -- $words "$word" 2>/dev/null)
        switch $candidate
            case :files
                complete -C "__sot_tui_path $word"
            case :folders
                __fish_complete_directories "$word"
            case '*'
                printf '%s\n' $candidate
        end
    end
end
complete -c sot-tui -c sotd -f -a '(__sot_tui)'
